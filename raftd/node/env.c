/*
 * Records the first fatal error, which terminates raftd.
 */
#include "raftd/node/env.h"

#include <stdarg.h>
#include <stdio.h>

int raftd_fail(struct raftd_env *env, int status, const char *format, ...)
{
    char text[MS_ERR_TEXT_BYTES];
    va_list arguments;

    if (env->failure.status != MS_OK) {
        return env->failure.status;
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    return ms_err_set(&env->failure, status, 0, "%s", text);
}

int raftd_check(struct raftd_env *env, int rc, const char *what)
{
    return rc == MS_OK ? MS_OK : raftd_fail(env, rc, "%s: %s", what, ms_status_text(rc));
}

int raftd_failure_status(const struct raftd_env *env, struct ms_err *err)
{
    if (env->failure.status == MS_OK) {
        return MS_OK;
    }
    return ms_err_set(err, env->failure.status, 0, "%s", env->failure.text);
}

int raftd_check_step(struct raftd_env *env, const struct raft_message *message, int rc)
{
    /*
     * MS_ENOENT is not a failure. The Raft core returns it for this node's own acknowledgments
     * after the node has been removed from the cluster, because they no longer count.
     */
    if (rc == MS_OK || rc == MS_ENOENT) {
        return MS_OK;
    }
    return raftd_fail(env, rc, "raft core failed to handle %s: %s",
                      raft_message_name(message->type), ms_status_text(rc));
}
