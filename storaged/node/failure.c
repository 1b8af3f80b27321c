/*
 * Decides how the store node reacts to a failure of its engine.
 */
#include "storaged/node/private.h"

int node_fail(struct store_node *node, enum ms_exit exit_status, int rc)
{
    node->exit_status = exit_status;
    return rc;
}

bool node_confirm_corruption(struct store_node *node)
{
    const bool was_suspect = ms_clock_now().ns < node->suspect_until.ns;

    node->suspect_until.ns = UINT64_MAX;
    return was_suspect || !engine_is_on_disk(node->parts.engine);
}

int node_engine_failed(struct store_node *node, int rc, const struct ms_err *err)
{
    if (engine_is_on_disk(node->parts.engine) && engine_is_corruption(rc, err) &&
        (!node_confirm_corruption(node) || repair_begin_unreadable(node->repair, err))) {
        return node_fail(node, MS_EXIT_INTERNAL, rc);
    }
    if (rc == MS_EVERSION || (engine_is_on_disk(node->parts.engine) && rc == MS_ECORRUPT)) {
        return node_fail(node, MS_EXIT_CANNOT_RUN, rc);
    }
    if (engine_is_on_disk(node->parts.engine) && rc == MS_EIO) {
        return node_fail(node, MS_EXIT_DISK, rc);
    }
    if (engine_is_on_disk(node->parts.engine) && rc == MS_ENOSPC) {
        return node_fail(node, MS_EXIT_NO_SPACE, rc);
    }
    return node_fail(node, MS_EXIT_INTERNAL, rc);
}

int node_restart_for_repair(struct store_node *node, const char *job, const struct ms_err *cause,
                            struct ms_err *err)
{
    if (engine_is_on_disk(node->parts.engine) && !repair_begin_unreadable(node->repair, cause)) {
        return MS_OK;
    }
    return node_fail(node, MS_EXIT_INTERNAL,
                     ms_err_set(err, MS_ECORRUPT, 0,
                                "found corruption while %s; restarting to rebuild the state: %s",
                                job, cause->text));
}
