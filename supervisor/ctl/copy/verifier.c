#include "supervisor/ctl/copy/verifier.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/clock.h"

/* The pause after a page, and after a pass, is this many times its duration. */
#define PAUSE_FACTOR      9
#define PASS_PAUSE_MS_MIN 30000

/* Adds the size of the records to *size_bytes. Returns the first key that differs, or NULL. */
static const struct ms_bytes *find_difference(const struct records *a, const struct records *b,
                                              uint64_t *size_bytes)
{
    size_t i = 0;

    for (; i < a->count && i < b->count && record_is_same(&a->at[i], &b->at[i]); i++) {
        *size_bytes += a->at[i].key.len_bytes + a->at[i].value.len_bytes;
    }
    if (i < a->count && (i == b->count || ms_bytes_compare(a->at[i].key, b->at[i].key) < 0)) {
        return &a->at[i].key;
    }
    return i < b->count ? &b->at[i].key : NULL;
}

/*
 * Compares the scan's next page with the keys of `other`. The page bounds the range, because etcd
 * counts all its keys despite a limit.
 */
static int compare_page(struct scan *scan, struct client *other, bool may_skip,
                        uint64_t *size_bytes, struct ms_err *err)
{
    struct query range = query_prefix(ms_bytes_of_text(""));
    const struct ms_bytes *difference;
    struct page page = {0};
    struct ms_bytes first = {0};
    int rc;

    MS_TRY(record_copy_bytes(&first, query_first_key(&scan->query), err));
    MS_TRY_GOTO(out, scan_next_page(scan, err));
    range.request = (struct v3_range_request){
        .key = first,
        .range_end = scan->page.has_more ? scan->next_key : ms_bytes_of_text(""),
        .revision = (int64_t)scan->revision,
        .limit = (int64_t)scan->page.records.count + 1};
    MS_TRY_GOTO(out, scan_page(other, range, &page, err));
    difference = find_difference(&scan->page.records, &page.records, size_bytes);
    if (difference != NULL) {
        rc = copy_sink_differs(*difference, scan->revision, err);
    }
out:
    if (rc == MS_ECOMPACTED && may_skip) {
        rc = MS_OK; /* The standby is too far behind. A seed will replace these keys. */
    } else if (rc == MS_ECOMPACTED) {
        /* The source has just compacted this revision. Repeat the page at a later one. */
        rc = record_copy_bytes(&scan->next_key, first, err);
        scan->query.request.key = scan->next_key;
        scan->page.has_more = true;
    }
    records_fini(&page.records);
    record_free_bytes(&first);
    return rc;
}

int copy_verifier_step(struct copy_verifier *verifier, struct copier *copier, bool is_urgent,
                       struct copy_activity *activity, struct ms_err *err)
{
    struct copy_sink *sink = &copier->sink;
    const struct ms_instant began = ms_clock_now();
    uint64_t size_bytes = 0;
    uint64_t pause_ms;
    int rc;

    if (verifier->standby.client == NULL) {
        scan_init(&verifier->standby, sink->client, query_prefix(ms_bytes_of_text("")));
        verifier->first_revision = sink->position.revision;
        verifier->began = began;
    }
    /* During a trial, another process may advance the standby. */
    verifier->standby.revision = sink->trial == NULL ? sink->position.revision : 0;
    rc = compare_page(&verifier->standby, copier->source.client, sink->trial != NULL, &size_bytes,
                      err);
    verifier->keys += verifier->standby.page.records.count;
    pause_ms = is_urgent ? 0 : PAUSE_FACTOR * ms_clock_elapsed_ms(began, ms_clock_now());
    if (rc == MS_OK && !verifier->standby.page.has_more) {
        sink->position.verified_revision = verifier->first_revision;
        pause_ms = MAX(PASS_PAUSE_MS_MIN,
                       PAUSE_FACTOR * ms_clock_elapsed_ms(verifier->began, ms_clock_now()));
        scan_fini(&verifier->standby);
        *verifier = (struct copy_verifier){.passes = verifier->passes + 1};
    }
    *activity = (struct copy_activity){"verifying", verifier->keys, verifier->standby.total};
    verifier->due_at = ms_clock_add_ms(
        ms_clock_now(), MAX(pause_ms, copy_source_cost_ms(&copier->source, size_bytes)));
    return rc;
}

int copy_verifier_compare_members(const struct copy_source pair[2], struct copy_activity *activity,
                                  struct ms_err *err)
{
    struct scan scan;
    int rc = MS_OK;

    scan_init(&scan, pair[0].client, query_prefix(ms_bytes_of_text("")));
    *activity = (struct copy_activity){.what = "comparing"};
    while (scan.page.has_more) {
        const struct ms_instant began = ms_clock_now();
        uint64_t size_bytes = 0;

        scan.revision = 0;
        MS_TRY_GOTO(out, compare_page(&scan, pair[1].client, false, &size_bytes, err));
        activity->done += scan.page.records.count;
        activity->total = MAX(scan.total, activity->done);
        MS_TRY_GOTO(out,
                    client_pause(scan.client,
                                 ms_clock_add_ms(began, copy_source_cost_ms(&pair[0], size_bytes)),
                                 err));
    }
out:
    *activity = (struct copy_activity){0};
    scan_fini(&scan);
    return rc;
}

int copy_verifier_check_floor(const struct copier *copier, struct copy_findings *findings,
                              struct ms_err *err)
{
    const uint64_t floor = copier->sink.compact_revision;
    const int rc =
        floor > 1 ? copier_check_readable(copier->source.client, floor - 1, err) : MS_ECOMPACTED;

    if (rc == MS_OK) {
        copy_report(
            findings, COPY_FORCIBLE,
            "the standby cannot serve the source's history before revision %" PRIu64
            "; compact the source up to there. If this recurs, raise the standby's --history-max-bytes and --quota-backend-bytes",
            floor);
    }
    return rc == MS_ECOMPACTED ? MS_OK : rc;
}

int copy_verifier_check_state(struct copier *copier, struct copy_findings *findings,
                              struct ms_err *err)
{
    bool has_leases = false;

    MS_TRY(copy_leases_compare(&copier->leases, &has_leases, err));
    if (!has_leases) {
        copy_report(findings, COPY_FORCIBLE, "the standby's leases differ from the source's");
    }
    MS_TRY(copier_read_floor(copier, copier->sink.client, err));
    return copy_verifier_check_floor(copier, findings, err);
}

void copy_verifier_fini(struct copy_verifier *verifier)
{
    scan_fini(&verifier->standby);
    *verifier = (struct copy_verifier){0};
}
