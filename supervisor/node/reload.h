/*
 * Configuration reload: rereads the configuration and passes it to the workers.
 *
 * The supervisor rejects an invalid configuration file immediately. Workers apply the new settings
 * and respond asynchronously. A reload is therefore complete, and the admin client gets its
 * response, only after all running workers have responded.
 */
#ifndef METASTORE_SUPERVISOR_NODE_RELOAD_H
#define METASTORE_SUPERVISOR_NODE_RELOAD_H

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "common/base/err.h"
#include "common/ipc/control.h"

#define RELOAD_TEXT_BYTES 2048

/* A list of messages separated by "; ". A message that does not fit into the buffer is dropped. */
struct reload_messages {
    size_t used;
    char text[RELOAD_TEXT_BYTES];
};

/*
 * State of the configuration reload in progress. If another reload starts, it replaces this one.
 * Admin clients that were waiting for the old reload then get the result of the new one.
 */
struct reload {
    uint64_t number;     /* Sequence number of the latest reload, or 0 if there was none. */
    uv_timer_t deadline; /* Timer for the reload deadline. Active while a reload is in progress. */
    struct reload_messages errors;  /* Reasons why workers did not apply the new configuration. */
    struct reload_messages notices; /* Informational messages for the admin client. */
};

struct ms_config;
struct supervisor;
struct worker;

/* Initializes the reload timer. Call once, before any other reload function. */
void reload_init(struct supervisor *s);

/*
 * Rereads the configuration and sends it to all workers. On MS_OK, admin_on_reloaded() is called
 * when the reload completes, possibly before this function returns.
 *
 * Returns MS_EBUSY if the node is stopping. Errors from ms_config_reload() are logged and returned,
 * as is MS_EINVAL if a restart with the new options would fail. On error, the configuration is
 * unchanged.
 */
int reload_begin(struct supervisor *s, struct ms_err *err);

/* Records a worker's response to RELOAD. Responses to earlier reloads are ignored. */
void reload_on_response(struct supervisor *s, struct worker *worker,
                        const struct ms_control_reloaded *response);

/*
 * Stops waiting for a dead worker's response to RELOAD, and records the missing response as a
 * reload error.
 */
void reload_worker_lost(struct supervisor *s, struct worker *worker);

/*
 * Resets *config to `initial`, the configuration at process start, except for the options that a
 * reload can change. A node that was removed from its cluster uses this to forget its old id and
 * member list before it joins again.
 */
void reload_reset_config(const struct ms_config *initial, struct ms_config *config);

#endif
