/*
 * message: requests and answers of etcd's v3 API in JSON. Pure; trusts no answer.
 *
 * What makes JSON returns a new reference, or NULL without memory; what takes JSON to build on
 * takes the reference, and NULL too. So a request is one expression, checked when it is sent.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_MESSAGE_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_MESSAGE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "supervisor/ctl/client/bytes.h"

json_t *message_bytes(struct bytes bytes);
json_t *message_number(uint64_t number);

/* object with one more member. */
json_t *message_with(json_t *object, const char *name, json_t *value);

/* A request about one key, and one about all keys with a prefix. */
json_t *message_key(struct bytes key);
json_t *message_prefix(struct bytes prefix);

/* lease 0: none. */
json_t *message_put(struct bytes key, struct bytes value, uint64_t lease);

/* The comparison "key last changed at this revision"; 0: "there is no such key". */
json_t *message_compare_revision(struct bytes key, uint64_t revision);

/*
 * An answer, or one message of a stream. On MS_OK *out is the caller's. Else the server's error:
 *
 *   MS_EDROPPED      not carried out; may be sent again, also to another node
 *   MS_EUNAVAILABLE  the node cannot serve, or this is no answer; it may have been carried out
 *   MS_EPERM         no valid login, or no permission
 *   MS_ENOENT, MS_EEXIST  of a lease
 *   MS_ECOMPACTED
 *   MS_ERANGE        the answer would be too large
 *   MS_EINVAL        any other refusal
 */
int message_parse(struct bytes text, json_t **out, struct ms_err *err);

/* Puts a server's words into err, as harmless text. Returns status. */
int message_quote(struct bytes server_text, int status, struct ms_err *err);

/*
 * A 64-bit member, a negative one in two's complement. 0 if there is none, as the API leaves 0 out.
 */
uint64_t message_get(const json_t *object, const char *name);

/* Whether a member is there and true. */
bool message_is(const json_t *object, const char *name);

/* The store's revision as an answer's header tells it. */
uint64_t message_revision(const json_t *response);

/* What a transaction answers to its operation at this position; borrowed. NULL: nothing such. */
const json_t *message_txn_result(const json_t *response, size_t position, const char *kind);

#endif
