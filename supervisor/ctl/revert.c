/*
 * The terminal's side of `undo`, `revert` and `undelete`: the arguments, the preview and the
 * question. keys/revert_plan.h makes the plan.
 */
#include "supervisor/ctl/revert.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/decimal.h"
#include "common/os/file.h"
#include "supervisor/ctl/cli/signals.h"
#include "supervisor/ctl/cli/target_time.h"
#include "supervisor/ctl/keys/revert_apply.h"
#include "supervisor/ctl/offline/past_keys.h"
#include "supervisor/ctl/tenants/tenant.h"

#define KUBERNETES_PREFIX "/registry/"

struct revert {
    struct command_context *ctx;
    struct revert_plan plan;
    const struct ms_bytes *tenant_prefix; /* Takes the place of the patterns, unless it is NULL. */
    uint64_t arrival;  /* The revision at which a tenant was added or imported, or 0. */
    uint64_t latest;   /* The store's revision. */
    char name[40];     /* The preview's revision, a dash, and the fingerprint of the plan. */
    char options[160]; /* The options that apply this preview in another run. */
};

static bool has(const struct revert *revert, enum option_id id)
{
    return arguments_has(revert->ctx->arguments, id);
}

/* ---- the two revisions ---- */

static int check_revision(const struct revert *revert, uint64_t revision, struct ms_err *err)
{
    if (revision > revert->latest) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "revision %" PRIu64 " is in the future; expected at most %" PRIu64,
                          revision, revert->latest);
    }
    if (revision > revert->plan.preview) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "--confirm names a preview from before revision %" PRIu64, revision);
    }
    return MS_OK;
}

static int find_preview(struct revert *revert, struct ms_err *err)
{
    const char *name = revert->ctx->arguments->text[OPTION_CONFIRM];
    const char *dash = name != NULL ? strchr(name, '-') : NULL;
    struct client_history history = {revert->plan.client, .keys = revert->plan.selection.range};
    uint64_t confirmed = 0;

    if (name != NULL &&
        (dash == NULL || !ms_decimal_parse(name, (size_t)(dash - name), &confirmed) ||
         confirmed == 0)) {
        return ms_err_set(err, MS_EUSAGE, 0, "--confirm needs the value that --dry-run prints");
    }
    MS_TRY(client_history_extend(&history, err));
    revert->latest = history.last;
    revert->plan.preview = confirmed != 0 ? confirmed : history.last;
    return check_revision(revert, confirmed, err);
}

static int find_in_history(struct revert *revert, struct ms_err *err)
{
    const struct arguments *arguments = revert->ctx->arguments;
    struct revert_plan *plan = &revert->plan;
    uint64_t time_s = 0;

    MS_TRY(arguments_forbid(arguments, OPTION(SERIES) | OPTION(BACKUP_KEY_FILE),
                            "the history; add --from-backup", err));
    if (has(revert, OPTION_TO_TIME)) {
        MS_TRY(target_time_parse(arguments->text[OPTION_TO_TIME], &time_s, err));
    } else if (!has(revert, OPTION_TO_REVISION)) {
        return ms_err_set(err, MS_EUSAGE, 0, "%s needs --to-revision or --to-time",
                          arguments->syntax->name);
    }
    if (time_s > ms_clock_wall_ms() / 1000) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "--to-time is in the future; check its zone, and this machine's clock");
    }
    MS_TRY(find_preview(revert, err));
    plan->target = arguments->number[OPTION_TO_REVISION];
    if (time_s != 0) {
        struct client_times times = {.client = plan->client};
        const int rc = client_times_find(&times, time_s, plan->preview, &plan->target, err);

        message_fini(&times.page);
        MS_TRY(rc);
    }
    return check_revision(revert, plan->target, err);
}

static int find_in_backup(struct revert *revert, struct ms_err *err)
{
    struct revert_plan *plan = &revert->plan;
    const struct query *range = &plan->selection.range;
    struct past_keys past;

    /* Reading the backup may take long, so a wrong login fails before it, and the preview follows.
     */
    MS_TRY(find_preview(revert, err));
    MS_TRY(past_keys_extract(revert->ctx->arguments,
                             range->is_prefix ? range->prefix : range->request.key, &past, err));
    plan->backup_fd = past.fd;
    plan->target = past.revision;
    if (past.cluster_id != 0 && past.cluster_id != plan->client->known.cluster_id) {
        (void)fprintf(stderr,
                      "warning: the backup is of cluster %016" PRIx64 ", and this is %016" PRIx64
                      "\n",
                      past.cluster_id, plan->client->known.cluster_id);
    }
    if (!has(revert, OPTION_TO_TIME) && !has(revert, OPTION_TO_REVISION)) {
        (void)fprintf(stderr, "target: revision %" PRIu64 ", the newest state in the backup\n",
                      plan->target);
    }
    return find_preview(revert, err);
}

/* ---- output and input ---- */

static void show_step(const struct revert *revert, const struct revert_step *step, const char *name)
{
    output_action(&revert->ctx->output, name, &step->wanted, step->has_lost_lease,
                  step->has_changed);
}

static int show_preview(const struct revert *revert, struct ms_err *err)
{
    static const char *const names[REVERT_DONE] = {"create", "update", "delete", "skip"};
    const struct revert_plan *plan = &revert->plan;
    struct output *output = &revert->ctx->output;
    /* A script reads the name here. A person is asked, or gets it in a sentence. */
    json_t *summary = json_pack(
        "{ss*soso}", "confirm", output->format != OUTPUT_TABLE ? revert->name : NULL, "revision",
        message_number(plan->preview), "to_revision", message_number(plan->target));

    for (size_t i = 0; i < plan->count; i++) {
        show_step(revert, &plan->steps[i], names[plan->steps[i].action]);
    }
    for (enum revert_action action = REVERT_CREATE; action < REVERT_DONE; action++) {
        summary =
            message_with(summary, names[action], message_number(revert_plan_count(plan, action)));
    }
    output_fields(output, summary);
    return output_flush(output, err);
}

static void warn_of_skips(const struct revert_plan *plan)
{
    size_t changed = 0;
    size_t lost = 0;

    for (size_t i = 0; i < plan->count; i++) {
        changed += plan->steps[i].has_changed;
        lost += plan->steps[i].action == REVERT_SKIP && !plan->steps[i].has_changed;
    }
    if (changed > 0) {
        (void)fprintf(stderr, "warning: keys that are skipped because of a newer change: %zu\n",
                      changed);
    }
    if (lost > 0) {
        (void)fprintf(stderr,
                      "warning: keys that are skipped because their lease has ended: %zu; --force "
                      "writes them without a lease\n",
                      lost);
    }
}

/* Points out what stays as it is, although the operator may expect it back. */
static void warn_of_omissions(const struct revert_plan *plan)
{
    const struct selection *selection = &plan->selection;

    for (size_t i = 0; i < selection->pattern_count; i++) {
        size_t step = 0;

        while (step < plan->count &&
               !selection_matches(selection->patterns[i], plan->steps[step].wanted.key)) {
            step++;
        }
        if (step == plan->count && plan->count > 0) {
            (void)fprintf(stderr, "warning: the pattern \"%s\" brings back no key\n",
                          selection->patterns[i]);
        }
        if (step == plan->count && strpbrk(selection->patterns[i], "?[{\\") != NULL) {
            (void)fputs("warning: only * has a special meaning in a pattern\n", stderr);
        }
    }
    if (plan->younger_count > 0) {
        (void)fprintf(stderr,
                      "warning: deleted keys that were created after revision %" PRIu64
                      ", and need a later time: %zu\n",
                      plan->target, plan->younger_count);
    }
}

/* Returns advice, or "", for patterns that have selected nothing. */
static const char *pattern_hint(const struct revert_plan *plan)
{
    return plan->unselected_count > 0 && plan->selection.pattern_count > 0
               ? "; a pattern matches whole path segments, unless it ends with *"
               : "";
}

/* Tells keys that are as they were from a selection that is probably mistyped. */
static int explain_no_change(const struct revert_plan *plan, struct ms_err *err)
{
    const char *name = plan->selection.namespace_name;
    bool is_empty = false;

    if (plan->kind == V3_REVERT_EVERYTHING) {
        MS_TRY(revert_plan_selects_nothing(plan, &is_empty, err));
    }
    if (is_empty && (name != NULL || *pattern_hint(plan) != '\0')) {
        return ms_err_set(err, MS_ENOENT, 0, "no such %s exists now or at revision %" PRIu64 "%s",
                          name != NULL ? "namespace" : "key", plan->target, pattern_hint(plan));
    }
    if (is_empty) {
        (void)fprintf(stderr, "warning: no matching key exists now or at revision %" PRIu64 "\n",
                      plan->target);
    }
    (void)fputs("nothing to change\n", stderr);
    return MS_OK;
}

static int try_writes(struct revert *revert, struct ms_err *err)
{
    struct revert_plan *plan = &revert->plan;
    char needed[MS_DECIMAL_SIZE_BYTES];
    char spare[MS_DECIMAL_SIZE_BYTES];
    const int rc = revert_apply_try(plan, err);

    if (rc != MS_OK && plan->backup_fd < 0 && err->reason == V3_ERROR_NO_SPACE) {
        return ms_err_reword(err, rc,
                             "%.320s; or take a backup, compact the history, and use revert or "
                             "undelete with --from-backup and --to-revision %" PRIu64,
                             err->text, plan->target);
    }
    MS_TRY(rc);
    if (revert_apply_loses_history(plan)) {
        (void)fprintf(
            stderr,
            "warning: the writes do not fit beside the old values: they take %s, and "
            "after %s the cluster compacts revision %" PRIu64
            ". Killing this command would lose the rest. To be safe, take a backup first, and "
            "pass it to --from-backup.\n",
            ms_decimal_format_size(plan->needed_bytes, needed),
            ms_decimal_format_size(plan->hold.spare_bytes, spare), plan->target);
    }
    return MS_OK;
}

static void show_dry_run(const struct revert *revert)
{
    const struct revert_plan *plan = &revert->plan;
    char size[MS_DECIMAL_SIZE_BYTES];

    if (plan->hold.seconds == 0) {
        (void)fputs("this server cannot hold the history for the preview\n", stderr);
    } else if (!revert_apply_loses_history(plan)) {
        (void)fprintf(stderr,
                      "the writes take %s and fit; the history is held for %" PRIu64 " minutes\n",
                      ms_decimal_format_size(plan->needed_bytes, size), plan->hold.seconds / 60);
    }
    (void)fprintf(stderr, "to apply this preview, pass %s\n", revert->options);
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

/* Sets revert->name and revert->options. */
static void name_preview(struct revert *revert)
{
    const struct revert_plan *plan = &revert->plan;
    char target[40] = "";

    if (plan->kind != V3_REVERT_ONE_REVISION) {
        (void)snprintf(target, sizeof(target), "--to-revision %" PRIu64 " ", plan->target);
    }
    (void)snprintf(revert->name, sizeof(revert->name), "%" PRIu64 "-%016" PRIx64, plan->preview,
                   revert_plan_fingerprint(plan));
    (void)snprintf(revert->options, sizeof(revert->options), "%s%s%s--confirm %s%s", target,
                   plan->drops_lost_leases ? "--force " : "",
                   has(revert, OPTION_SKIP_CHANGED) ? "--skip-changed " : "", revert->name,
                   has(revert, OPTION_TO_TIME) ? " in place of --to-time" : "");
}

/* ---- the commands ---- */

/* Adds to an error how far the run has come, and how to go on. */
static int advise(const struct revert *revert, int status, struct ms_err *err)
{
    const struct revert_plan *plan = &revert->plan;
    const struct ms_err why = *err;

    if (status == MS_EBUSY || status == MS_ECOMPACTED) {
        return ms_err_set(err, status, 0, "%.380s; this run wrote %zu keys; make a new preview%s",
                          why.text, plan->written,
                          status == MS_EBUSY && !plan->skips_changed
                              ? ", or add --skip-changed to leave such keys as they are"
                              : "");
    }
    return status == MS_OK
               ? MS_OK
               : ms_err_set(err, status, 0,
                            "%.340s; this run wrote at least %zu keys; to continue, pass %s",
                            why.text, plan->written, revert->options);
}

static int prepare_for_interruption(const struct revert *revert, struct ms_err *err)
{
    int signal_fd;

    if (revert_apply_loses_history(&revert->plan)) {
        MS_TRY(ctl_signals_open(&signal_fd, err));
        ms_file_close(signal_fd); /* The signals stay blocked. */
        (void)fputs("this run cannot be repeated, so it ignores Ctrl-C\n", stderr);
    } else if (!has(revert, OPTION_CONFIRM) && !revert->plan.is_atomic) {
        /* A signal leaves no chance to say this, and an age selects another revision later. */
        (void)fprintf(stderr, "if this run is interrupted, pass %s\n", revert->options);
    }
    return MS_OK;
}

static int apply(struct revert *revert, struct ms_err *err)
{
    struct revert_plan *plan = &revert->plan;
    bool has_late_skips = false;
    int rc;

    MS_TRY(advise(revert, revert_apply_catch_up(plan, err), err));
    if (has(revert, OPTION_CONFIRM)) {
        MS_TRY_GOTO(report, try_writes(revert, err));
    }
    MS_TRY_GOTO(report, prepare_for_interruption(revert, err));
    rc = advise(revert, revert_apply_write(plan, err), err);
report:
    progress_end(plan->progress);
    for (size_t i = 0; i < plan->count; i++) {
        if (plan->steps[i].is_skipped_late) {
            show_step(revert, &plan->steps[i], "skip");
            has_late_skips = true;
        }
    }
    if (has_late_skips || has(revert, OPTION_CONFIRM)) {
        warn_of_skips(plan);
    }
    MS_TRY(rc);
    if (plan->kind == V3_REVERT_EVERYTHING && plan->other_changes > 0) {
        (void)fprintf(stderr, "changes of other keys after the preview, which remain: %zu\n",
                      plan->other_changes);
    }
    output_fields(&revert->ctx->output,
                  json_pack("{sososo}", "changed", message_number(plan->written), "skipped",
                            message_number(revert_plan_count(plan, REVERT_SKIP)), "revision",
                            message_number(plan->revision)));
    return MS_OK;
}

static int build(struct revert_plan *plan, struct ms_err *err)
{
    const int rc = revert_plan_build(plan, err);

    if (rc == MS_ECOMPACTED && plan->backup_fd >= 0) {
        return ms_err_set(err, rc, 0, "the preview's revision has been compacted; make a new one");
    }
    if (rc == MS_ECOMPACTED) {
        return ms_err_set(err, rc, 0,
                          "the keys would return to revision %" PRIu64
                          ", which has been compacted; use revert or undelete with --from-backup",
                          plan->target);
    }
    if (rc == MS_ENOENT) {
        return ms_err_reword(err, rc, "%s%s", err->text, pattern_hint(plan));
    }
    if (rc == MS_OK && plan->kind == V3_REVERT_DELETIONS && plan->count == 0) {
        warn_of_omissions(plan);
        return ms_err_set(err, MS_ENOENT, 0,
                          "no matching key that existed at revision %" PRIu64 " is missing now%s",
                          plan->target, pattern_hint(plan));
    }
    return rc;
}

static int preview_and_apply(struct revert *revert, struct ms_err *err)
{
    MS_TRY(build(&revert->plan, err));
    if (revert->plan.target < revert->arrival && revert->plan.count > 0 &&
        revert_plan_count(&revert->plan, REVERT_DELETE) == revert->plan.count) {
        return ms_err_set(err, MS_ECOMPACTED, 0,
                          "the tenant came to this cluster at revision %" PRIu64
                          "; for an earlier state, use a backup of its former cluster",
                          revert->arrival);
    }
    name_preview(revert);
    if (has(revert, OPTION_CONFIRM)) {
        if (strcmp(revert->name, revert->ctx->arguments->text[OPTION_CONFIRM]) != 0) {
            return ms_err_set(err, MS_EBUSY, 0,
                              "these are not the changes of the preview: the arguments differ, or "
                              "a lease has ended or was granted again; make a new preview");
        }
        return apply(revert, err);
    }
    MS_TRY(show_preview(revert, err));
    warn_of_skips(&revert->plan);
    warn_of_omissions(&revert->plan);
    if (revert->plan.count == 0) {
        return explain_no_change(&revert->plan, err);
    }
    MS_TRY(try_writes(revert, err));
    if (has(revert, OPTION_DRY_RUN)) {
        show_dry_run(revert);
        return MS_OK;
    }
    MS_TRY(ask(revert, err));
    return apply(revert, err);
}

static int select_keys(struct revert *revert, struct ms_err *err)
{
    const struct arguments *arguments = revert->ctx->arguments;
    struct selection *selection = &revert->plan.selection;
    const enum v3_revert_kind kind = revert->plan.kind;
    const size_t first = kind == V3_REVERT_ONE_REVISION ? 1 : 0;
    const size_t count = arguments->operand_count - first;

    if (revert->tenant_prefix != NULL) {
        selection->range = query_prefix(*revert->tenant_prefix);
        return MS_OK;
    }
    if (has(revert, OPTION_NAMESPACE)) {
        if (count > 1) {
            return ms_err_set(err, MS_EUSAGE, 0,
                              "with --namespace, the only operand is the API server's prefix");
        }
        return selection_of_namespace(selection,
                                      count > 0 ? arguments->operands[0] : KUBERNETES_PREFIX,
                                      arguments->text[OPTION_NAMESPACE], err);
    }
    if (has(revert, OPTION_EXACT)) {
        selection->range = query_key(arguments_operand(arguments, first));
        return count == 1 ? MS_OK : ms_err_set(err, MS_EUSAGE, 0, "--exact needs one key");
    }
    if (count == 0 && kind != V3_REVERT_ONE_REVISION) {
        return ms_err_set(err, MS_EUSAGE, 0, "%s needs a PATTERN or --namespace",
                          arguments->syntax->name);
    }
    return selection_of_patterns(selection, arguments->operands + first, count, err);
}

static int find_undone(struct revert *revert, struct ms_err *err)
{
    const char *text = revert->ctx->arguments->operands[0];
    uint64_t revision;

    if (!ms_decimal_parse(text, strlen(text), &revision) || revision < 2) {
        return ms_err_set(err, MS_EUSAGE, 0, "REVISION must be a number above 1");
    }
    revert->plan.target = revision - 1;
    MS_TRY(find_preview(revert, err));
    return check_revision(revert, revision, err);
}

static int run(struct command_context *ctx, enum v3_revert_kind kind,
               const struct ms_bytes *tenant_prefix, uint64_t arrival, struct ms_err *err)
{
    struct revert revert = {
        .ctx = ctx,
        .tenant_prefix = tenant_prefix,
        .arrival = arrival,
        .plan = {.client = &ctx->client,
                 .progress = &ctx->progress,
                 .kind = kind,
                 .backup_fd = -1,
                 .drops_lost_leases = arguments_has(ctx->arguments, OPTION_FORCE),
                 .skips_changed = arguments_has(ctx->arguments, OPTION_SKIP_CHANGED)}};
    int rc;

    MS_TRY_GOTO(out, select_keys(&revert, err));
    MS_TRY_GOTO(out, kind == V3_REVERT_ONE_REVISION     ? find_undone(&revert, err)
                     : has(&revert, OPTION_FROM_BACKUP) ? find_in_backup(&revert, err)
                                                        : find_in_history(&revert, err));
    rc = preview_and_apply(&revert, err);
out:
    ms_file_close(revert.plan.backup_fd);
    revert_plan_fini(&revert.plan);
    return rc;
}

int ctl_undo(struct command_context *ctx, struct ms_err *err)
{
    return run(ctx, V3_REVERT_ONE_REVISION, NULL, 0, err);
}

int ctl_revert(struct command_context *ctx, struct ms_err *err)
{
    return run(ctx, V3_REVERT_EVERYTHING, NULL, 0, err);
}

int ctl_undelete(struct command_context *ctx, struct ms_err *err)
{
    return run(ctx, V3_REVERT_DELETIONS, NULL, 0, err);
}

int ctl_tenant_restore(struct command_context *ctx, struct ms_err *err)
{
    uint8_t copy[MS_TENANT_PREFIX_BYTES_MAX];
    const struct v3_tenant *tenant;
    struct ms_bytes prefix;

    /* The tenant is part of a response, which the next call replaces. */
    MS_TRY(tenant_find(&ctx->client, arguments_operand(ctx->arguments, 0), &tenant, err));
    prefix = ms_bytes_of(memcpy(copy, tenant->prefix.data, tenant->prefix.len_bytes),
                         tenant->prefix.len_bytes);
    if (memchr(prefix.data, 0, prefix.len_bytes) != NULL) {
        return ms_err_set(err, MS_EINVAL, 0, "cannot revert a prefix that contains a zero byte");
    }
    return run(ctx, V3_REVERT_EVERYTHING, &prefix, tenant->first_revision, err);
}
