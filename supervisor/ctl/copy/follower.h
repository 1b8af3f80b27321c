/*
 * Keeps a standby equal to a live source, for `mirror`, `mirror takeover` and `import --from`.
 *
 * All state that a follower needs is stored in the standby. After any failure, it attaches again
 * and continues from the standby's position, exactly as a new process would.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_FOLLOWER_H
#define METASTORE_SUPERVISOR_CTL_COPY_FOLLOWER_H

#include "supervisor/ctl/copy/attach.h"
#include "supervisor/ctl/copy/users.h"
#include "supervisor/ctl/copy/verifier.h"
#include "supervisor/ctl/keys/command_context.h"

/*
 * To measure the lag, the mirror remembers when the source was at each revision. This is the
 * maximum number of such samples.
 */
#define FOLLOWER_SAMPLES_MAX 256

/*
 * A sample for measuring the lag: at the time `at`, the source's revision was at most `revision`.
 */
struct follower_sample {
    uint64_t revision;
    struct ms_instant at;
};

struct follower {
    struct command_context *ctx; /* Its client is connected to the standby. */
    struct copy_source_login source;
    struct copier copier;
    struct copy_users users;
    struct copy_attachment attachment;
    struct copy_verifier verifier;
    struct copy_activity activity;
    bool is_takeover; /* Set by a caller that compares everything but the keys by itself. */
    bool has_compared;
    struct copy_findings findings; /* Of the last comparison. */
    bool needs_seed; /* True if the changes after the standby's position are not available. */
    uint64_t backoff_ms;
    struct ms_instant heartbeat_at;
    struct ms_instant check_users_at;
    /* The standby has all changes of users that the source made before it reached this revision. */
    uint64_t users_revision;
    struct follower_sample samples[FOLLOWER_SAMPLES_MAX]; /* Oldest first. */
    size_t sample_count;

    /* What the command prints. */
    const char *state;
    struct ms_standby_position stored; /* The last position that the standby is known to have. */
    /*
     * Time up to which the standby has all of the source's changes, by this machine's wall clock.
     */
    uint64_t synced_ms;
    struct ms_instant print_at;
};

/*
 * Prepares the clients, which stop signals then interrupt. Without --user, the standby gets the
 * source's login. Returns MS_EUSAGE or MS_EIO. Call follower_fini() even after an error.
 */
int follower_init(struct follower *follower, struct command_context *ctx, struct ms_err *err);

/* Frees the follower. */
void follower_fini(struct follower *follower);

/*
 * Follows until a stop signal, and retries outages. With is_once, it instead returns when it has
 * compared all keys and caught up. Returns the errors of client_invoke(), or MS_EBUSY if another
 * attempt cannot help.
 */
int follower_run(struct follower *follower, bool is_once, struct ms_err *err);

/* After a run with is_once, copies what the source has changed since. No retries. */
int follower_catch_up(struct follower *follower, struct ms_err *err);

/*
 * Like follower_catch_up(), for a fenced source. A fenced etcd lets any client change its users and
 * roles, so these are not copied, and a change gives MS_EBUSY.
 */
int follower_drain(struct follower *follower, struct ms_err *err);

/* Returns MS_EBUSY if the source's revision or users differ from the position in the sink. */
int follower_check_unchanged(struct follower *follower, struct ms_err *err);

/* Prints a line if the state is new. The text must outlive the follower. */
void follower_set_state(struct follower *follower, const char *state);

#endif
