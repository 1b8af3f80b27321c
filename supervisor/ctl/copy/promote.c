/*
 * The commands `metastorectl mirror promote` and `metastorectl mirror demote`.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/clock.h"
#include "supervisor/ctl/copy/attach.h"
#include "supervisor/ctl/copy/commands.h"
#include "supervisor/ctl/copy/standby.h"

int ctl_mirror_promote(struct command_context *ctx, struct ms_err *err)
{
    const bool is_forced = arguments_has(ctx->arguments, OPTION_FORCE);
    const struct ms_import request = {.floor = ctx->arguments->number[OPTION_MIN_REVISION],
                                      .mirror.action =
                                          is_forced ? MS_MIRROR_FORCE_PROMOTE : MS_MIRROR_PROMOTE};
    struct copy_standby standby = {.revision = 0};
    int rc = copy_standby_call(&ctx->client, &request, &standby, err);

    if (rc == MS_EINVAL && err->reason == V3_ERROR_INCONSISTENT) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "cannot promote the standby: it is inconsistent, because a copy of the "
                          "source is incomplete; let the mirror finish, or use --force to accept "
                          "missing and outdated data");
    }
    if (rc == MS_EPEER) {
        return ms_err_set(
            err, MS_EBUSY, 0,
            "cannot promote the cluster: another one has taken over from it; abort that takeover, or use --force if the other cluster is lost");
    }
    MS_TRY(rc);
    if (standby.state.role != MS_STANDBY_PROMOTED) {
        return ms_err_set(err, MS_EINVAL, 0, "cannot promote %s: the cluster is not a standby",
                          ctx->client.endpoints[ctx->client.current]);
    }
    if (standby.revision <= request.floor) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "cannot apply --min-revision: the cluster was promoted earlier; run "
                          "\"mirror demote\", and then promote it again");
    }
    /* The promotion has compacted the history. If that is not enough, the next put tells. */
    rc = copy_standby_disarm(&ctx->client, err);
    if (rc != MS_OK) {
        const struct ms_err why = *err;

        return ms_err_set(err, rc, 0,
                          "the standby is promoted, but may have a NOSPACE alarm; repeat the "
                          "command: %s",
                          why.text);
    }
    if ((standby.state.position.flags & MS_STANDBY_INCONSISTENT) != 0) {
        (void)fputs("warning: the copy was incomplete, so keys or users may be missing or "
                    "outdated\n",
                    stderr);
    }
    output_fields(&ctx->output, json_pack("{ss so so}", "state", "promoted", "revision",
                                          message_number(standby.revision), "source_revision",
                                          message_number(standby.state.position.revision)));
    return MS_OK;
}

static int read_source_id(struct command_context *ctx, uint64_t *source_id, struct ms_err *err)
{
    struct copy_source_login login = {.client.channel = NULL};
    const struct copy_source source = {.client = &login.client};
    struct copier copier;
    int rc;

    copier_init(&copier, &source, &ctx->client);
    MS_TRY_GOTO(out, copy_source_login_init(&login, ctx->arguments, err));
    MS_TRY_GOTO(out, copy_attach_check_endpoints(&login.client, err));
    rc = copy_attach_identify_source(&copier, source_id, err);
out:
    copier_fini(&copier);
    client_fini(&login.client);
    return rc;
}

int ctl_mirror_demote(struct command_context *ctx, struct ms_err *err)
{
    struct ms_import request = {.mirror.action = MS_MIRROR_DEMOTE};
    struct copy_standby standby = {.revision = 0};
    uint64_t *source_id = &request.mirror.position.source_id;

    MS_TRY(copy_standby_new_id(&request.mirror.position.mirror_id, err));
    MS_TRY(copy_attach_check_endpoints(&ctx->client, err));
    if (arguments_has(ctx->arguments, OPTION_FROM)) {
        MS_TRY(read_source_id(ctx, source_id, err));
    } else {
        MS_TRY(arguments_forbid(ctx->arguments, OPTIONS_SOURCE, "a demotion without --from", err));
    }
    MS_TRY(copy_standby_call(&ctx->client, &request, &standby, err));
    output_fields(&ctx->output, json_pack("{ss so so}", "state", "demoted", "revision",
                                          message_number(standby.revision), "source_cluster_id",
                                          json_sprintf("%" PRIx64, *source_id)));
    return MS_OK;
}
