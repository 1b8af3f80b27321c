/*
 * The names of members: how a message refers to a member, and which member an operator means.
 *
 * Each process has one table of names, so code that has only an id can name the member:
 *
 *   ms_event_record(&event, "member %s has no leader", MS_MEMBER(id));
 *   ms_log(MS_LOG_INFO, "following a leader", MS_F_MEMBER("leader", id));
 *
 * raftd fills its table from the membership, and metastorectl from a ClusterStatus response. The
 * other processes read the status page at each call, so these functions do not belong on the path
 * of a request. Only the main thread of a process may call them. The tables of two members can
 * differ, so a name must never affect the result of a log entry.
 */
#ifndef METASTORE_COMMON_STATUS_MEMBER_NAMES_H
#define METASTORE_COMMON_STATUS_MEMBER_NAMES_H

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/log.h"
#include "common/base/types.h"

struct ms_config;
struct ms_status_page;
struct v3_cluster_status_response;

#define MS_MEMBER_LABEL_BYTES 64 /* holds the name of any Kubernetes pod of a StatefulSet */

/* The result of ms_member_describe(), valid until the end of the enclosing block. */
#define MS_MEMBER(id) MS_MEMBER_IN(id, MS_MEMBER_LABEL_BYTES)
#define MS_MEMBER_IN(id, capacity_bytes) \
    ms_member_describe((id), (char[capacity_bytes]){0}, capacity_bytes)

/* The log field `field` with the id, followed by `field`_name if the member has a name. */
#define MS_F_MEMBER(field, id) MS_F_U64(field, id), ms_member_log_field(field "_name", (id))

/*
 * Sets this node's configuration, and the page from which the table is refreshed. Both are borrowed
 * until the next call, and may be NULL.
 */
void ms_member_names_attach(const struct ms_config *config, const struct ms_status_page *page);

/* Starts a new member list. Members that are not added again are remembered as former members. */
void ms_member_names_begin(void);

/*
 * Adds a current member. If `name` is empty, the member gets the name that --initial-cluster lists
 * for its peer URLs. If the table is full, a former member is forgotten.
 */
void ms_member_names_add(node_id id, struct ms_bytes name, const char *peer_urls);

/* Replaces the member list with that of `status`. */
void ms_member_names_load(const struct v3_cluster_status_response *status);

/* Returns a member's name, or "". It is not escaped, and is valid until the member list changes. */
const char *ms_member_name(node_id id);

/*
 * Writes what follows the word "member" in a message, in printable ASCII, and returns dst:
 *
 *   db-1          a name that ms_member_resolve() turns into this id
 *   db-1 (id 7)   a former member, or a name that is ambiguous, shortened or not one ASCII word
 *   7             a member whose name is unknown or was not configured
 *
 * A name is shortened if it does not fit into capacity_bytes, the size of dst.
 */
const char *ms_member_describe(node_id id, char dst[static MS_MEMBER_LABEL_BYTES],
                               size_t capacity_bytes);

/*
 * Returns the name in `text`, which begins with what ms_member_describe() wrote for member `id`.
 * The result points into `text`.
 */
struct ms_bytes ms_member_name_in(const char *text, node_id id);

/* Returns the second field of MS_F_MEMBER(). */
struct ms_log_field ms_member_log_field(const char *field, node_id id);

/*
 * Finds the current member with the name or id `text`. An id that starts with "0x" is never taken
 * for a name. An unknown id is accepted, because the leader may know it. Returns MS_ENOENT for an
 * unknown name, and MS_EINVAL if `text` fits several members.
 */
int ms_member_resolve(const char *text, node_id *out, struct ms_err *err);

#endif
