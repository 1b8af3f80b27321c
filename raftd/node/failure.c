/*
 * Records the first fatal error, which terminates raftd.
 */
#include "raftd/node/private.h"

#include <stdarg.h>
#include <stdio.h>

int raftd_node_fail(struct raftd_node *node, int status, const char *format, ...)
{
    char text[MS_ERR_TEXT_BYTES];
    va_list arguments;

    if (node->failure.status != MS_OK) {
        return node->failure.status;
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    return ms_err_set(&node->failure, status, 0, "%s", text);
}

int raftd_node_check(struct raftd_node *node, int rc, const char *what)
{
    return rc == MS_OK ? MS_OK : raftd_node_fail(node, rc, "%s: %s", what, ms_status_text(rc));
}

int raftd_node_failure_status(const struct raftd_node *node, struct ms_err *err)
{
    if (node->failure.status == MS_OK) {
        return MS_OK;
    }
    return ms_err_set(err, node->failure.status, 0, "%s", node->failure.text);
}

bool raftd_node_is_outdated(const struct raftd_node *node)
{
    return node->is_outdated;
}

int raftd_node_check_step(struct raftd_node *node, const struct raft_message *message, int rc)
{
    /*
     * MS_ENOENT is not a failure. The Raft core returns it for this node's own acknowledgments
     * after the node has been removed from the cluster, because they no longer count.
     */
    if (rc == MS_OK || rc == MS_ENOENT) {
        return MS_OK;
    }
    return raftd_node_fail(node, rc, "raft core failed to handle %s: %s",
                           raft_message_name(message->type), ms_status_text(rc));
}
