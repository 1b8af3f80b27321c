/*
 * The commands `metastorectl undo` and `metastorectl revert`. They differ in the changes that they
 * take back: those of one revision, or those of all revisions after one.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/decimal.h"
#include "supervisor/ctl/cli/target_time.h"
#include "supervisor/ctl/keys/commands.h"
#include "supervisor/ctl/keys/revert_plan.h"

struct revert {
    struct command_context *ctx;
    struct revert_plan plan;
    uint64_t target;  /* The revision whose versions are written again. */
    uint64_t preview; /* The store's revision at the time of the preview. */
    char name[40];    /* The preview's revision, a dash, and the fingerprint of the plan. */
    char options[96]; /* The options that apply this preview in another run. */
};

static int check_revision(const struct revert *revert, uint64_t revision, struct ms_err *err)
{
    if (revision > revert->plan.history.last) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "revision %" PRIu64 " is in the future; expected at most %" PRIu64,
                          revision, revert->plan.history.last);
    }
    if (revision > revert->preview) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "--confirm names a preview from before revision %" PRIu64, revision);
    }
    return MS_OK;
}

static int parse_preview(const char *name, uint64_t *revision, struct ms_err *err)
{
    const char *dash = strchr(name, '-');

    if (dash == NULL || !ms_decimal_parse(name, (size_t)(dash - name), revision) ||
        *revision == 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "--confirm needs the value that --dry-run prints");
    }
    return MS_OK;
}

static int begin(struct revert *revert, struct command_context *ctx, struct ms_bytes prefix,
                 struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    const bool is_exact = arguments_has(arguments, OPTION_EXACT);
    uint64_t confirmed = 0;

    *revert = (struct revert){
        .ctx = ctx,
        .plan = {.history.client = &ctx->client,
                 .history.keys = is_exact ? query_key(prefix) : query_prefix(prefix),
                 .drops_lost_leases = arguments_has(arguments, OPTION_FORCE),
                 .progress = &ctx->progress}};
    if (arguments_has(arguments, OPTION_CONFIRM)) {
        MS_TRY(parse_preview(arguments->text[OPTION_CONFIRM], &confirmed, err));
    }
    MS_TRY(client_history_extend(&revert->plan.history, err));
    revert->preview = confirmed != 0 ? confirmed : revert->plan.history.last;
    return check_revision(revert, confirmed, err);
}

static size_t count_steps(const struct revert_plan *plan, enum revert_action action)
{
    size_t count = 0;

    for (size_t i = 0; i < plan->changes.count; i++) {
        count += plan->steps[i].action == action;
    }
    return count;
}

static int show_preview(const struct revert *revert, struct ms_err *err)
{
    static const char *const names[REVERT_NONE] = {"create", "update", "delete", "skip"};
    const struct revert_plan *plan = &revert->plan;
    struct output *output = &revert->ctx->output;
    /* A script reads the name here. A person is asked, or gets it in a sentence. */
    json_t *summary = json_pack(
        "{ss*soso}", "confirm", output->format != OUTPUT_TABLE ? revert->name : NULL, "revision",
        message_number(revert->preview), "to_revision", message_number(revert->target));

    progress_end(plan->progress);
    for (size_t i = 0; i < plan->changes.count; i++) {
        if (plan->steps[i].action < REVERT_NONE) {
            output_action(output, names[plan->steps[i].action], &plan->steps[i].wanted,
                          plan->steps[i].has_lost_lease);
        }
    }
    for (enum revert_action action = REVERT_CREATE; action < REVERT_NONE; action++) {
        summary = message_with(summary, names[action], message_number(count_steps(plan, action)));
    }
    output_fields(output, summary);
    return output_flush(output, err);
}

static int ask(const struct revert *revert, struct ms_err *err)
{
    char line[8];

    /* The raw format has not shown the changes. */
    if (isatty(STDIN_FILENO) != 1 || revert->ctx->output.format == OUTPUT_RAW) {
        return ms_err_set(err, MS_EUSAGE, 0, "nothing was changed; to apply this preview, pass %s",
                          revert->options);
    }
    (void)fputs("Apply these changes? [y/N] ", stderr);
    if (fgets(line, sizeof(line), stdin) == NULL ||
        (strcasecmp(line, "y\n") != 0 && strcasecmp(line, "yes\n") != 0)) {
        return ms_err_set(err, MS_EINVAL, 0, "not confirmed; nothing was changed");
    }
    return MS_OK;
}

static int apply(struct revert *revert, struct ms_err *err)
{
    struct revert_plan *plan = &revert->plan;
    struct ms_err why;
    const int rc = revert_plan_apply(plan, &why);

    if (rc == MS_EBUSY || rc == MS_ECOMPACTED) {
        return ms_err_set(err, rc, 0, "%s; this run wrote %zu keys; make a new preview", why.text,
                          plan->written);
    }
    if (rc != MS_OK) {
        return ms_err_set(err, rc, 0,
                          "%.380s; this run wrote at least %zu keys; to continue, pass %s",
                          why.text, plan->written, revert->options);
    }
    output_fields(&revert->ctx->output,
                  json_pack("{sososo}", "changed", message_number(plan->written), "skipped",
                            message_number(count_steps(plan, REVERT_SKIP)), "revision",
                            message_number(plan->revision)));
    return MS_OK;
}

/* Sets revert->name, and completes revert->options. */
static void name_preview(struct revert *revert)
{
    const size_t used = strlen(revert->options);

    (void)snprintf(revert->name, sizeof(revert->name), "%" PRIu64 "-%016" PRIx64, revert->preview,
                   revert_plan_fingerprint(&revert->plan));
    (void)snprintf(revert->options + used, sizeof(revert->options) - used, "%s--confirm %s",
                   revert->plan.drops_lost_leases ? "--force " : "", revert->name);
}

static int preview_and_apply(struct revert *revert, struct ms_err *err)
{
    struct revert_plan *plan = &revert->plan;
    const bool is_confirmed = arguments_has(revert->ctx->arguments, OPTION_CONFIRM);
    const size_t skipped = count_steps(plan, REVERT_SKIP);

    name_preview(revert);
    if (!is_confirmed) {
        MS_TRY(show_preview(revert, err));
    } else if (strcmp(revert->name, revert->ctx->arguments->text[OPTION_CONFIRM]) != 0) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "these are not the changes of the preview: the arguments differ, or a "
                          "lease has ended or was granted again; make a new preview");
    }
    MS_TRY(revert_plan_try(plan, err));
    if (skipped > 0) {
        (void)fputs("warning: keys whose lease has ended are skipped; --force writes them without "
                    "a lease\n",
                    stderr);
    }
    if (is_confirmed) {
        return apply(revert, err);
    }
    if (skipped + count_steps(plan, REVERT_NONE) == plan->changes.count) {
        (void)fputs(skipped > 0 ? "nothing to change without --force\n" : "nothing to change\n",
                    stderr);
        return MS_OK;
    }
    if (arguments_has(revert->ctx->arguments, OPTION_DRY_RUN)) {
        (void)fprintf(stderr, "to apply this preview, pass %s\n", revert->options);
        return MS_OK;
    }
    MS_TRY(ask(revert, err));
    return apply(revert, err);
}

/* Takes back the changes after revert->target, up to the revision `last`. */
static int run(struct revert *revert, uint64_t last, struct ms_err *err)
{
    struct revert_plan *plan = &revert->plan;
    int rc;

    plan->history.first = revert->target + 1;
    plan->history.last = last;
    rc = revert_plan_build(plan, revert->preview, err);
    if (rc == MS_ECOMPACTED) {
        (void)ms_err_set(err, rc, 0,
                         "the keys would return to revision %" PRIu64
                         ", which has been compacted; only a backup can have its values",
                         revert->target);
    }
    if (rc != MS_OK) {
        goto out;
    }
    rc = plan->changes.count > 0 || plan->covers_all_keys
             ? preview_and_apply(revert, err)
             : ms_err_set(err, MS_ENOENT, 0, "revision %" PRIu64 " changed no matching key", last);
out:
    revert_plan_fini(plan);
    return rc;
}

int ctl_undo(struct command_context *ctx, struct ms_err *err)
{
    const char *text = ctx->arguments->operands[0];
    struct revert revert;
    uint64_t revision;

    if (!ms_decimal_parse(text, strlen(text), &revision) || revision < 2) {
        return ms_err_set(err, MS_EUSAGE, 0, "REVISION must be a number above 1");
    }
    MS_TRY(begin(&revert, ctx, arguments_operand(ctx->arguments, 1), err));
    MS_TRY(check_revision(&revert, revision, err));
    revert.target = revision - 1;
    return run(&revert, revision, err);
}

int ctl_revert(struct command_context *ctx, struct ms_err *err)
{
    const struct arguments *arguments = ctx->arguments;
    struct revert revert;
    uint64_t time_s = 0;

    if (arguments_has(arguments, OPTION_TO_TIME)) {
        MS_TRY(target_time_parse(arguments->text[OPTION_TO_TIME], &time_s, err));
    } else if (!arguments_has(arguments, OPTION_TO_REVISION)) {
        return ms_err_set(err, MS_EUSAGE, 0, "revert needs --to-revision or --to-time");
    }
    if (time_s > ms_clock_wall_ms() / 1000) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "--to-time is in the future; check its zone, and this machine's clock");
    }
    MS_TRY(begin(&revert, ctx, arguments_operand(arguments, 0), err));
    revert.plan.covers_all_keys = true;
    revert.target = arguments->number[OPTION_TO_REVISION];
    if (time_s != 0) {
        struct client_times times = {.client = &ctx->client};
        const int rc = client_times_find(&times, time_s, revert.preview, &revert.target, err);

        message_fini(&times.page);
        MS_TRY(rc);
    }
    MS_TRY(check_revision(&revert, revert.target, err));
    (void)snprintf(revert.options, sizeof(revert.options), "--to-revision %" PRIu64 " ",
                   revert.target);
    return run(&revert, revert.preview, err);
}
