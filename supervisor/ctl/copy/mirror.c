/*
 * The commands `metastorectl mirror` and `metastorectl import --from`.
 */
#include <string.h>

#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/follower.h"

int ctl_mirror(struct command_context *ctx, struct ms_err *err)
{
    const bool is_once = arguments_has(ctx->arguments, OPTION_ONCE);
    struct follower follower;
    int rc;

    MS_TRY_GOTO(out, follower_init(&follower, ctx, err));
    MS_TRY_GOTO(out, follower_run(&follower, is_once, err));
    follower_set_state(&follower, is_once ? "synchronized" : "stopped");
out:
    follower_fini(&follower);
    return rc;
}

int ctl_migrate(struct command_context *ctx, struct ms_err *err)
{
    struct follower follower;
    int rc;

    MS_TRY_GOTO(out, follower_init(&follower, ctx, err));
    follower.copier.tries_first_seed = true;
    /* An outage at the start is probably a wrong address, which a mirror would retry forever. */
    if (client_find_node(&ctx->client, err) == MS_EUNAVAILABLE ||
        client_find_node(&follower.source.client, err) == MS_EUNAVAILABLE) {
        rc = MS_EUNAVAILABLE;
        goto out;
    }
    if (!arguments_has(ctx->arguments, OPTION_ONCE)) {
        rc = follower_run(&follower, false, err);
        (void)ctl_signals_read(ctx->client.interrupt_fd);
        if (rc != MS_OK) {
            goto out;
        }
        if (strcmp(follower.state, "following") != 0) {
            rc = ms_err_set(err, MS_EINTR, 0, "interrupted; run the command again to continue");
            goto out;
        }
    }
    MS_TRY_GOTO(out, follower_run(&follower, true, err));
    follower_set_state(&follower, "verified");
    rc = ctl_mirror_promote(ctx, err);
out:
    follower_fini(&follower);
    return rc;
}
