#include "supervisor/ctl/client/introduction.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "supervisor/ctl/client/message.h"

/* A rejection is not an error, and leaves response->fields NULL. */
static int ask(struct grpc_channel *channel, enum v3_call_id method, const void *fields,
               const struct connection_wait *wait, struct message *response, struct ms_err *err)
{
    const struct grpc_request request = {.method = method, .message = fields};
    struct grpc_call *call = NULL;
    struct message decoded = {0};
    struct ms_bytes encoded;
    int rc;

    MS_TRY(grpc_begin(channel, &request, &call, err));
    rc = grpc_receive(call, wait, &encoded, err);
    if (rc != MS_OK) {
        /* A proxy that passes only etcd's calls may reject this one in any way. */
        rc = rc != MS_EAGAIN && rc != MS_EINTR && grpc_is_usable(channel) ? MS_OK : rc;
        goto out;
    }
    MS_TRY_GOTO(out, message_decode(&decoded, v3_calls[method].response, encoded, err));
    rc = message_copy(response, &decoded, err);
out:
    message_fini(&decoded);
    grpc_end(call);
    return rc;
}

static int read_identity(struct grpc_channel *channel, struct ms_bytes challenge, bool asks_status,
                         const struct connection_wait *wait, struct identity *out,
                         struct ms_err *err)
{
    const struct v3_identify_request request = {.challenge = challenge};
    struct message response = {0};
    int rc;

    MS_TRY_GOTO(out, ask(channel, V3_CALL_IDENTIFY, &request, wait, &response, err));
    if (response.fields != NULL) {
        rc = identity_parse(response.fields, out, err);
    } else if (asks_status) {
        MS_TRY_GOTO(
            out, ask(channel, V3_CALL_STATUS, &(struct v3_status_request){}, wait, &response, err));
        if (response.fields != NULL && message_header(&response) != NULL) {
            out->cluster_id = message_header(&response)->cluster_id;
            out->member_id = message_header(&response)->member_id;
            out->term = message_header(&response)->raft_term;
        }
    }
out:
    message_fini(&response);
    return rc;
}

static bool is_proven(const struct introduction *expected, const struct identity *found,
                      const uint8_t challenge[static MS_PROOF_CHALLENGE_BYTES])
{
    return found->has_proof &&
           memcmp(found->proof.key, expected->known->proof.key, MS_PROOF_KEY_BYTES) == 0 &&
           ms_proof_verify(&found->proof, expected->prover, challenge);
}

int introduction_check(struct grpc_channel *channel, const struct introduction *expected,
                       const struct connection_wait *wait, struct identity *found,
                       struct ms_err *err)
{
    const bool is_expecting = expected->cluster_id != 0 || expected->known->cluster_id != 0;
    uint8_t challenge[MS_PROOF_CHALLENGE_BYTES];

    *found = (struct identity){0};
    if (grpc_connection(channel)->is_introduced) {
        return MS_OK;
    }
    if (getrandom(challenge, sizeof(challenge), 0) != (ssize_t)sizeof(challenge)) {
        return ms_err_set(err, MS_EIO, errno, "cannot get a random number");
    }
    MS_TRY(read_identity(channel, ms_bytes_of(challenge, sizeof(challenge)),
                         is_expecting && expected->may_ask_status, wait, found, err));
    MS_TRY(identity_check(&(struct identity){.cluster_id = expected->cluster_id},
                          &(struct identity){.cluster_id = found->cluster_id}, expected->url, err));
    MS_TRY(identity_check(expected->known, found, expected->url, err));
    if (expected->prover != 0 && expected->known->has_proof &&
        !is_proven(expected, found, challenge)) {
        return introduction_reject(expected->url, err);
    }
    /* A node that is still joining is asked again. */
    grpc_connection(channel)->is_introduced = found->member_count == 0
                                                  ? found->member_id == 0 || found->cluster_id != 0
                                                  : identity_tag_of(found, found->member_id) != 0;
    return MS_OK;
}

int introduction_reject(const char *url, struct ms_err *err)
{
    return ms_err_set(
        err, MS_EPROTO, 0,
        "%s cannot prove to be this member, so it gets no password; if it is, add it to the endpoints",
        url);
}
