/*
 * A trial finds out whether a cluster would accept many writes, before the first one is made.
 *
 * It sends the keys in a transaction branch that is never taken, for which the server still checks
 * its limits and the user's permissions. Only a value that is larger than all before it is tried,
 * and zeros take its place. The sum of the writes is compared with the free space.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_TRIAL_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_TRIAL_H

#include "common/kv/op.h"
#include "supervisor/ctl/client/client.h"
#include "supervisor/ctl/client/record.h"

struct client_trial_write {
    struct record record; /* It has no value. */
    size_t value_bytes;
    bool tries_value;
    uint64_t line;
};

struct client_trial {
    /* The caller sets these fields, and zeroes the others. */
    struct client *client;
    bool compares_keys; /* True if each of the real writes will also compare its key. */
    bool can_pace;      /* True if the caller heeds needs_pacing. */

    struct client_trial_write pending[MS_TXN_OPS_DEFAULT];
    size_t pending_count;
    size_t pending_bytes;
    size_t largest_value_bytes;
    size_t largest_write_bytes;

    uint64_t count;         /* The number of writes that added_bytes covers. */
    uint64_t added_bytes;   /* How much they add to the database size. */
    uint64_t used_bytes;    /* The database size before them. */
    uint64_t live_bytes;    /* With needs_pacing, the part of used_bytes that is no history. */
    uint64_t quota_bytes;   /* The size at which the database is full, or 0 if that is unknown. */
    struct ms_bytes prefix; /* Owned. All of their keys start with it. */
    struct ms_err overflow; /* Names the first write for which history must be compacted. */
    bool needs_pacing;      /* True if client_trial_pace() must precede each real transaction. */
};

/*
 * Adds a put or a deletion. `line` is its line in the input, or 0 for none. Returns the errors of
 * client_invoke(), or MS_EINVAL if the writes exceed the quota. An error can concern an earlier
 * write, and names its line and its key.
 */
int client_trial_add(struct client_trial *trial, const struct record *record, uint64_t line,
                     struct ms_err *err);

/* Completes the trial. Returns the errors of client_trial_add(). */
int client_trial_finish(struct client_trial *trial, struct ms_err *err);

/*
 * Waits until a put fits the quota, and sets *out to the size that a transaction of up to
 * MS_TXN_OPS_DEFAULT puts may have. A faster writer could overtake the compaction that frees its
 * space, and raise the NOSPACE alarm. Returns the errors of client_invoke(), or MS_EINVAL if no
 * space is freed within a minute.
 */
int client_trial_pace(struct client *client, const struct record *first, size_t *out,
                      struct ms_err *err);

/* Frees the trial, in whatever state it is. */
void client_trial_fini(struct client_trial *trial);

/* Adds the key and, unless it is 0, the line to the error in *err. Returns its status. */
int client_trial_blame(struct ms_bytes key, uint64_t line, struct ms_err *err);

/* Returns true if a transaction has failed with an error that a smaller one might not get. */
bool client_txn_is_too_large(int status, const struct ms_err *err);

#endif
