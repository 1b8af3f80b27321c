/*
 * Joins the readable records of corrupt logs. The new log is tracked as a list of terms, so that a
 * source can be tried out before anything is written.
 */
#include "storaged/log/salvage.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"

struct log_salvage {
    struct log_store *target; /* NULL in a trial. */
    raft_index target_index_max;
    struct ms_log_position base;
    /* The first entry of each term in the new log after the base, in ascending order. */
    struct ms_log_position *terms;
    size_t term_count;
    size_t term_capacity;
    struct log_salvage_result result;

    struct ms_log_position source_end; /* Where the current source ends at this point. */
    /* True if the source is known to equal the new log up to source_end. */
    bool is_attached;
};

/* Returns true if the new log has the entry at `position`, or has it as its base. */
static bool has(const struct log_salvage *salvage, struct ms_log_position position)
{
    size_t at = salvage->term_count;

    if (position.index < salvage->base.index || position.index > salvage->result.end.index) {
        return false;
    }
    while (at > 0 && salvage->terms[at - 1].index > position.index) {
        at--;
    }
    return position.term == (at > 0 ? salvage->terms[at - 1].term : salvage->base.term);
}

int log_salvage_sync(struct log_store *target, struct ms_err *err)
{
    struct pollfd event = {.fd = log_store_event_fd(target), .events = POLLIN};
    int rc;

    while ((rc = log_store_sync(target, err)) == MS_EAGAIN) {
        if (log_store_space(target, NULL) != MS_LOG_SPACE_OK) {
            return ms_err_set(err, MS_ENOSPC, 0, "not enough disk space to rebuild the Raft log");
        }
        (void)poll(&event, 1, -1); /* EINTR only causes another attempt. */
        log_store_service(target);
    }
    return rc;
}

/* Appends an entry to the new log, which loses its entries at and after that index. */
static int append(struct log_salvage *salvage, const struct log_entry *entry, struct ms_err *err)
{
    const struct ms_log_position position = {.term = entry->term, .index = entry->index};
    int rc;

    while (salvage->term_count > 0 &&
           salvage->terms[salvage->term_count - 1].index >= entry->index) {
        salvage->term_count--;
    }
    if (salvage->term_count == 0 || salvage->terms[salvage->term_count - 1].term != entry->term) {
        if (MS_ARRAY_RESERVE(&salvage->terms, &salvage->term_capacity, salvage->term_count + 1) !=
            MS_OK) {
            return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to salvage the log");
        }
        salvage->terms[salvage->term_count++] = position;
    }
    salvage->result.end = position;
    if (salvage->target == NULL || entry->index > salvage->target_index_max) {
        return MS_OK;
    }
    rc = log_store_append(salvage->target, entry, 1, NULL, err);
    if (rc == MS_EAGAIN && (rc = log_salvage_sync(salvage->target, err)) == MS_OK) {
        rc = log_store_append(salvage->target, entry, 1, NULL, err);
    }
    return rc;
}

int log_salvage_entry(struct log_salvage *salvage, const struct log_entry *entry,
                      struct ms_err *err)
{
    const struct ms_log_position position = {.term = entry->term, .index = entry->index};
    const bool continues =
        (salvage->is_attached && entry->index <= salvage->source_end.index + 1) ||
        has(salvage, (struct ms_log_position){.term = entry->term, .index = entry->index - 1});
    int rc = MS_OK;

    /* An entry that conflicts with a committed one was overwritten later. */
    if (continues && entry->index > salvage->result.hard_state.commit && !has(salvage, position)) {
        rc = append(salvage, entry, err);
    }
    log_salvage_position(salvage, position);
    return rc;
}

int log_salvage_conf(struct log_salvage *salvage, raft_index index, const uint8_t *conf,
                     size_t conf_bytes, struct ms_err *err)
{
    struct ms_hard_state *hard_state = &salvage->result.hard_state;
    int rc;

    if (!salvage->is_attached || index <= salvage->base.index ||
        index > salvage->source_end.index) {
        return MS_OK;
    }
    /* A configuration is recorded only after its entry is committed. */
    hard_state->commit = MAX(hard_state->commit, index);
    if (salvage->target == NULL || index > salvage->target_index_max) {
        return MS_OK;
    }
    rc = log_store_put_conf(salvage->target, index, conf, conf_bytes, err);
    if (rc == MS_EAGAIN && (rc = log_salvage_sync(salvage->target, err)) == MS_OK) {
        rc = log_store_put_conf(salvage->target, index, conf, conf_bytes, err);
    }
    return rc;
}

void log_salvage_hard_state(struct log_salvage *salvage, const struct ms_hard_state *hard_state)
{
    struct ms_hard_state *newest = &salvage->result.hard_state;
    const raft_index commit = MIN(hard_state->commit, salvage->source_end.index);

    if (hard_state->term >= newest->term) {
        newest->term = hard_state->term;
        newest->vote = hard_state->vote;
    }
    if (salvage->is_attached) {
        newest->commit = MAX(newest->commit, commit);
    }
    salvage->result.source_commit = MAX(salvage->result.source_commit, commit);
    salvage->result.ends_with_gap = false;
}

void log_salvage_position(struct log_salvage *salvage, struct ms_log_position end)
{
    salvage->source_end = end;
    salvage->is_attached = has(salvage, end);
    salvage->result.ends_with_gap = false;
}

void log_salvage_gap(struct log_salvage *salvage, const struct ms_err *cause)
{
    salvage->is_attached = false;
    salvage->result.ends_with_gap = true;
    if (salvage->result.corruption.status == MS_OK) {
        salvage->result.corruption = *cause;
    }
}

static int read_source(struct log_salvage *salvage, const struct log_salvage_source *source,
                       struct ms_err *err)
{
    salvage->source_end = (struct ms_log_position){0};
    salvage->is_attached = false;
    salvage->result.ends_with_gap = false;
    return source->read(source->directory, salvage, err);
}

/* Sets *out to the result that reading `source` would give, without changing the new log. */
static int try_source(const struct log_salvage *salvage, const struct log_salvage_source *source,
                      struct log_salvage_result *out, struct ms_err *err)
{
    struct log_salvage trial = *salvage;
    int rc;

    trial.target = NULL;
    trial.terms = NULL;
    trial.term_capacity = 0;
    if (MS_ARRAY_RESERVE(&trial.terms, &trial.term_capacity, trial.term_count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to salvage the log");
    }
    for (size_t i = 0; i < trial.term_count; i++) {
        trial.terms[i] = salvage->terms[i];
    }
    rc = read_source(&trial, source, err);
    *out = trial.result;
    out->source_end = trial.source_end;
    free(trial.terms);
    return rc;
}

/* Adds the facts that a trial found about its source to *summary. */
static void summarize(struct log_salvage_result *summary, const struct log_salvage_result *trial)
{
    summary->source_end = ms_log_position_max(summary->source_end, trial->source_end);
    summary->source_commit = MAX(summary->source_commit, trial->source_commit);
    if (trial->hard_state.term >= summary->hard_state.term) {
        summary->hard_state = trial->hard_state;
    }
    if (summary->corruption.status == MS_OK) {
        summary->corruption = trial->corruption;
    }
    summary->ends_with_gap |= trial->ends_with_gap;
}

int log_salvage_run(const struct log_salvage_options *options, struct log_salvage_result *out,
                    struct ms_err *err)
{
    const struct log_salvage_source *sources = options->sources;
    const size_t count = options->source_count;
    struct log_salvage salvage = {
        .target = options->target,
        .target_index_max = options->target_index_max,
        .base = options->base,
        .result = {.end = options->base, .hard_state.commit = options->base.index}};
    struct log_salvage_result summary = {.corruption.status = MS_OK};
    int rc = MS_OK;

    /*
     * Go around the sources until each has seen the final log. A source is used only if it makes
     * the log more up to date, or knows more of it to be committed.
     */
    for (size_t at = 0, unchanged = 0; unchanged < count; at = (at + 1) % count) {
        const struct log_salvage_result *now = &salvage.result;
        struct log_salvage_result trial = {0};

        MS_TRY_GOTO(out, try_source(&salvage, &sources[at], &trial, err));
        summarize(&summary, &trial);
        if (ms_log_position_before(now->end, trial.end) ||
            (!ms_log_position_before(trial.end, now->end) &&
             trial.hard_state.commit > now->hard_state.commit)) {
            MS_TRY_GOTO(out, read_source(&salvage, &sources[at], err));
            unchanged = 0;
        }
        unchanged++;
    }
    if (options->target != NULL) {
        rc = log_salvage_sync(options->target, err);
    }
out:
    *out = summary;
    out->end = salvage.result.end;
    out->hard_state.commit = salvage.result.hard_state.commit;
    free(salvage.terms);
    return rc;
}
