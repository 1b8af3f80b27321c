/*
 * Makes the source of a takeover reject writes, and undoes that.
 *
 * An etcd is fenced with a CORRUPT alarm, and a metastore cluster with a demotion. Each fence has
 * an ID that names the standby and its epoch. A fence is only lifted by a command of the same or a
 * later epoch, so a delayed abort cannot lift the fence on which a newer takeover relies.
 *
 * The functions return the errors of client_invoke().
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_FENCE_H
#define METASTORE_SUPERVISOR_CTL_COPY_FENCE_H

#include "supervisor/ctl/copy/standby.h"

/* Set the first three fields, and call fence_read() before the other functions. */
struct fence {
    struct client *source;
    uint64_t standby_id;   /* The standby's cluster ID. */
    const uint64_t *epoch; /* The standby's epoch, as this command knows it. */
    bool is_etcd;          /* Also true for a metastore cluster that is too old to be demoted. */
    bool is_raised;        /* The source has a fence of this standby. */
    bool has_lost_request; /* A request for a fence had no response, and may still take effect. */
    const char *obstacle;  /* Describes any other alarm or fence of the source, or is NULL. */
    struct copy_standby state; /* Of a source that is not an etcd. */
};

/* Updates the remaining fields. */
int fence_read(struct fence *fence, struct ms_err *err);

/* Fences the source. Returns MS_EBUSY if it also has an obstacle. */
int fence_raise(struct fence *fence, struct ms_err *err);

/* Makes a fenced source that is not an etcd reject linearizable reads too. */
int fence_supersede(struct fence *fence, struct ms_err *err);

/* Lifts this standby's fences up to the epoch, if there are any. */
int fence_lift(struct fence *fence, struct ms_err *err);

/* Sends a write that changes nothing. Returns MS_EBUSY if the source rejects it. */
int fence_check_writable(struct fence *fence, struct ms_err *err);

#endif
