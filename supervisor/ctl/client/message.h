/*
 * Decodes the messages and errors of etcd's v3 API (common/v3/messages.h), and builds the JSON
 * values that commands print. The functions do no I/O and treat responses as untrusted.
 *
 * The JSON functions return a new reference, or NULL if out of memory. They take ownership of their
 * JSON arguments and accept NULL for them. Calls can therefore be nested, and only the final result
 * needs to be checked for NULL.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_MESSAGE_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_MESSAGE_H

#include <jansson.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/v3/arena.h"
#include "common/v3/error.h"
#include "common/v3/messages.h"
#include "common/v3/schema.h"

/* An API message in decoded form, and the arena that holds its fields. Zero-initialize it. */
struct message {
    const struct v3_type *type;
    void *fields; /* A struct of common/v3/messages.h, or NULL. */
    struct v3_arena arena;
};

/* Replaces *message with an empty one, and returns its fields, or NULL if out of memory. */
void *message_reset(struct message *message, const struct v3_type *type);

/*
 * Replaces *message with a decoded protobuf message, which points into `encoded`. Returns
 * MS_EUNAVAILABLE if the encoding is invalid, or MS_ERANGE if the message needs too much memory.
 */
int message_decode(struct message *message, const struct v3_type *type, struct ms_bytes encoded,
                   struct ms_err *err);

/* Replaces *copy with a copy that does not point into `message`. Returns MS_ENOMEM on failure. */
int message_copy(struct message *copy, const struct message *message, struct ms_err *err);

/* Frees a message. The struct can be reused. */
void message_fini(struct message *message);

/* Returns the header of a decoded response, or NULL if it has none. */
const struct v3_response_header *message_header(const struct message *message);

/* Returns the store revision in a response header, or 0 if `header` is NULL. */
uint64_t message_header_revision(const struct v3_response_header *header);

/* Returns the result of a transaction's operation, or an empty result if it is not a read. */
const struct v3_range_response *message_txn_range(const struct v3_txn_response *response,
                                                  size_t position);

/*
 * Returns a transaction condition that is true if the key was last modified at the given revision.
 * If the revision is 0, the condition is true if the key does not exist. The key is borrowed.
 */
struct v3_compare message_compare_revision(struct ms_bytes key, uint64_t revision);

/* Returns bytes as a base64 JSON string. */
json_t *message_bytes(struct ms_bytes bytes);

/* Returns number as a JSON integer. */
json_t *message_number(uint64_t number);

/* Sets the member `name` of a JSON object to `value`, and returns the object. */
json_t *message_with(json_t *object, const char *name, json_t *value);

/*
 * Stores a gRPC error in err, with its enum v3_error as the reason. No other function may decide by
 * a server's text. Returns one of these statuses:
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
void message_unescape(struct ms_bytes text, char *dst, size_t capacity_bytes);

/*
 * Stores the reason why the server canceled a watch in err. Returns MS_EPERM if authentication
 * failed or permission was denied, and MS_EINVAL otherwise.
 */
int message_parse_cancel(struct ms_bytes reason, struct ms_err *err);

/*
 * Stores a server's message in err, truncated and with unprintable bytes replaced. Returns status.
 */
int message_quote(struct ms_bytes server_text, int status, struct ms_err *err);

#endif
