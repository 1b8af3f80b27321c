/*
 * The state of a takeover, in this process and in the standby. takeover.c lists the steps.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_TAKEOVER_STATE_H
#define METASTORE_SUPERVISOR_CTL_COPY_TAKEOVER_STATE_H

#include "supervisor/ctl/cli/job.h"
#include "supervisor/ctl/copy/fence.h"
#include "supervisor/ctl/copy/follower.h"
#include "supervisor/ctl/copy/shutdown.h"

/* Words in the standby's note, for fence.has_lost_request and for SHUTDOWN_FILTERED. */
#define TAKEOVER_LOST     ",lost"
#define TAKEOVER_FILTERED ",filtered"

struct takeover {
    struct follower follower;
    struct copy_sink *sink;
    struct copy_standby standby;
    struct fence fence;
    bool is_forced;
    bool is_abort;
    struct copy_findings findings;
    struct job program;   /* The stop command. */
    bool has_program_run; /* It has been started, and may have exited since. */
    /* Only for an etcd. */
    struct copy_members members;
    struct shutdown shutdown;
    struct client direct; /* Bypasses --from, which the stop command may switch to the target. */
};

/* Appends advice to an error, and returns its status. */
int takeover_advise(int status, const char *advice, struct ms_err *err);

/* Returns true if the note of an unfinished takeover contains `word`. */
bool takeover_has_word(const struct takeover *takeover, const char *word);

/* Adds a word to the note, or removes it. The next write to the standby stores the note. */
void takeover_set_word(struct takeover *takeover, const char *word, bool is_set);

/* Sets MS_STANDBY_FENCING and MS_STANDBY_DRAINED as in `flags`. Fails like copy_sink_store(). */
int takeover_store_step(struct takeover *takeover, uint32_t flags, struct ms_err *err);

#endif
