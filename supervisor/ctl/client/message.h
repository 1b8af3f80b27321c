/*
 * Builds requests and decodes responses of etcd's v3 API. The functions do no I/O and treat
 * responses as untrusted.
 *
 * Messages travel as protobuf. A command can work with a message as a struct
 * (common/v3/messages.h), which is faster, or as a JSON tree, which is shorter to write.
 *
 * The functions that build requests return a new JSON reference, or NULL if out of memory. They
 * take ownership of their JSON arguments and accept NULL for them. Calls can therefore be nested,
 * and only the final result needs to be checked for NULL.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_MESSAGE_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_MESSAGE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/v3/arena.h"
#include "common/v3/schema.h"
#include "supervisor/ctl/client/bytes.h"

/* An API message in decoded form, and the arena that holds its fields. Zero-initialize it. */
struct message {
    const struct v3_type *type;
    void *fields; /* A struct of common/v3/messages.h, or NULL. */
    struct v3_arena arena;
};

/*
 * Replaces *message with a decoded protobuf message, which points into `encoded`. Returns
 * MS_EUNAVAILABLE if the encoding is invalid, or MS_ERANGE if the message needs too much memory.
 */
int message_decode(struct message *message, const struct v3_type *type, struct bytes encoded,
                   struct ms_err *err);

/* Replaces *message with a copy of a JSON tree. Returns MS_ENOMEM if `json` is NULL. */
int message_from_json(struct message *message, const struct v3_type *type, const json_t *json,
                      struct ms_err *err);

/* Returns a message as a new JSON tree, or NULL if out of memory. */
json_t *message_to_json(const struct message *message);

/* Frees a message. The struct can be reused. */
void message_fini(struct message *message);

/* Returns the store revision in a response header, or 0 if `header` is NULL. */
uint64_t message_header_revision(const struct v3_response_header *header);

/* Returns bytes as a base64 JSON string. */
json_t *message_bytes(struct bytes bytes);

/* Returns number as a JSON integer. */
json_t *message_number(uint64_t number);

/* Sets the member `name` of a JSON object to `value`, and returns the object. */
json_t *message_with(json_t *object, const char *name, json_t *value);

/* Returns a request for a single key. */
json_t *message_key(struct bytes key);

/* Returns a request for all keys that start with prefix. */
json_t *message_prefix(struct bytes prefix);

/* Returns a put request. A lease of 0 means no lease. */
json_t *message_put(struct bytes key, struct bytes value, uint64_t lease);

/*
 * Returns a transaction condition that is true if the key was last modified at the given revision.
 * If the revision is 0, the condition is true if the key does not exist.
 */
json_t *message_compare_revision(struct bytes key, uint64_t revision);

/*
 * Stores the text of a gRPC error in err, and maps the error to one of these statuses:
 *
 *   MS_EDROPPED      Not applied. Safe to retry on any node.
 *   MS_EUNAVAILABLE  The node is unavailable. Outcome unknown.
 *   MS_EPERM         Authentication failed or permission was denied.
 *   MS_ENOENT        The lease, user or role does not exist.
 *   MS_EEXIST        The lease, user or role already exists.
 *   MS_ECOMPACTED    The revision has been compacted.
 *   MS_EPEER         The standby does not accept this mirror's epoch.
 *   MS_ERANGE        The request or the response is too large.
 *   MS_EVERSION      The server does not have the method.
 *   MS_EINVAL        Any other rejection.
 */
int message_status(uint64_t code, const char *server_text, struct ms_err *err);

/* Decodes the percent-encoded text of a gRPC error into a string, truncating it if necessary. */
void message_unescape(struct bytes text, char *dst, size_t capacity_bytes);

/*
 * Stores the reason why the server canceled a watch in err. Returns MS_EPERM if authentication
 * failed or permission was denied, and MS_EINVAL otherwise.
 */
int message_parse_cancel(struct bytes reason, struct ms_err *err);

/*
 * Returns true if the server's message in err contains `text`. etcd uses the same code for many
 * errors, so only their messages tell them apart.
 */
bool message_error_has(const struct ms_err *err, const char *text);

/*
 * Stores a server's message in err, truncated and with unprintable bytes replaced. Returns status.
 */
int message_quote(struct bytes server_text, int status, struct ms_err *err);

/*
 * Returns the member `name` of a JSON object as a 64-bit integer, with negative values in two's
 * complement. Returns 0 if the member is missing, because the API omits zero values.
 */
uint64_t message_get(const json_t *object, const char *name);

/* Returns true if the JSON object has a member `name` whose value is true. */
bool message_is(const json_t *object, const char *name);

/* Returns the store revision from the response header. */
uint64_t message_revision(const json_t *response);

/*
 * Returns the result of the operation at index `position` in a transaction's list of operations, as
 * a borrowed reference. Returns NULL if there is no result of the requested kind at that index.
 */
const json_t *message_txn_result(const json_t *response, size_t position, const char *kind);

#endif
