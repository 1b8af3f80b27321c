#include "supervisor/ctl/copy/copier.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"

/*
 * After this much time without a change in the source store, the copier checks whether the source
 * and target stores are equal.
 */
#define QUIET_MS 200

/*
 * Maximum time spent applying watched changes between two pages of keys. The limit ensures that a
 * scan of all keys finishes under any write load.
 */
#define DRAIN_MS 2000

/* Maximum number of attempts to read a page whose revision the source keeps compacting. */
#define PAGE_ATTEMPTS_MAX 20

/*
 * The pause between two listings of the source's leases is LEASE_SYNC_FACTOR times the duration of
 * the last listing, but at least LEASE_SYNC_MS.
 */
#define LEASE_SYNC_MS     1000
#define LEASE_SYNC_FACTOR 10

void copier_init(struct copier *copier, const struct copy_source *source, struct client *target)
{
    *copier = (struct copier){.source = *source, .sink.client = target};
    copy_leases_init(&copier->leases, &copier->source, &copier->sink);
}

void copier_fini(struct copier *copier)
{
    client_watcher_fini(&copier->watcher);
    copier->watcher = (struct client_watcher){.client = NULL};
    copy_leases_fini(&copier->leases);
    copy_sink_fini(&copier->sink);
    bytes_free(&copier->copied_end);
}

bool copier_can_recover(int status)
{
    /*
     * Two of the recoverable errors have a special meaning here: MS_ENOENT (the target has lost a
     * lease) and MS_ERANGE (a batch of changes was too large).
     */
    return status == MS_ETIMEDOUT || status == MS_ECOMPACTED || status == MS_ENOENT ||
           status == MS_ERANGE;
}

static int read_source_revision(struct copier *copier, uint64_t *revision, struct ms_err *err)
{
    struct page now;
    int rc = copy_source_probe(&copier->source, &now, err);

    if (rc == MS_OK && copier->sink.floor == 0) {
        const struct copy_source target = {copier->sink.client, copier->source.prefix};
        struct page before;

        rc = copy_source_probe(&target, &before, err);
        copy_sink_resume(&copier->sink, now.revision, before.revision);
    }
    if (rc != MS_OK) {
        return rc;
    }
    *revision = now.revision;
    copier->sink.position.source_revision = now.revision;
    copy_sink_stay_above(&copier->sink, now.revision);
    return rc;
}

/* Returns a range request for the keys that have been copied. */
static struct query copied_range(const struct copier *copier)
{
    struct query query = query_prefix(copier->source.prefix);

    query.request.range_end = bytes_to_span(copier->copied_end);
    return query;
}

static int count_keys(const struct copier *copier, struct client *client, struct page *page,
                      struct ms_err *err)
{
    struct query query = copied_range(copier);

    query.request.count_only = true;
    return scan_page(client, query, page, err);
}

int copier_count(struct copier *copier, struct ms_err *err)
{
    struct page page = {0};
    const int rc = count_keys(copier, copier->sink.client, &page, err);

    copier->keys = page.total;
    records_fini(&page.records);
    return rc;
}

/* ---- writing ---- */

static int flush(struct copier *copier, struct ms_err *err)
{
    const uint64_t revision = MAX(copier->revision, copier->sink.position.revision);
    int rc = copier->before_write != NULL && copier->sink.pending.count > 0
                 ? copier->before_write(copier->ctx, revision, err)
                 : MS_OK;

    rc = rc == MS_OK ? copy_leases_ensure(&copier->leases, &copier->sink.pending, err) : rc;
    return rc == MS_OK ? copy_sink_flush(&copier->sink, err) : rc;
}

/* Adds changes with distinct keys to the pending write. They are flushed together. */
static int add_changes(struct copier *copier, const struct record *changes, size_t count,
                       struct ms_err *err)
{
    int rc = MS_OK;

    if (!copy_sink_fits(&copier->sink, changes, count)) {
        rc = flush(copier, err);
        rc = rc == MS_OK ? copy_leases_hold(&copier->leases, err) : rc;
    }
    for (size_t i = 0; rc == MS_OK && i < count; i++) {
        rc = copy_sink_add(&copier->sink, &changes[i], err);
    }
    return rc;
}

/* ---- following ---- */

/* Waits up to wait_ms for changes, and adds them to the sink. Returns MS_EAGAIN if none arrive. */
static int receive(struct copier *copier, uint64_t wait_ms, struct ms_err *err)
{
    const struct records *changes = &copier->watcher.changes;
    int rc = client_watcher_next(&copier->watcher, ms_clock_add_ms(ms_clock_now(), wait_ms), err);

    if (rc != MS_OK) {
        return rc;
    }
    copy_sink_stay_above(&copier->sink, copier->watcher.next_revision);
    for (size_t first = 0, end = 1; rc == MS_OK && end <= changes->count; end++) {
        const uint64_t revision = changes->at[first].mod_revision;

        if (end < changes->count && changes->at[end].mod_revision == revision) {
            continue;
        }
        /*
         * Skip the changes up to copier->revision, which the target already reflects. The watch can
         * still deliver them, because check_equal() advances copier->revision to the source's
         * revision when it finds that both stores are equal.
         */
        if (revision > copier->revision) {
            rc = add_changes(copier, &changes->at[first], end - first, err);
            copier->sink.position.revision = revision;
            copier->is_equal = false;
            copier->changed_at = ms_clock_now();
        }
        first = end;
    }
    copier->revision = MAX(copier->revision, copier->watcher.next_revision - 1);
    return rc;
}

/* Writes the changes that have arrived, after waiting up to wait_ms for the first of them. */
static int drain(struct copier *copier, uint64_t wait_ms, struct ms_err *err)
{
    const struct ms_instant until = ms_clock_add_ms(ms_clock_now(), DRAIN_MS);
    int rc = receive(copier, wait_ms, err);

    while (rc == MS_OK && !client_has_passed(until)) {
        rc = receive(copier, 0, err);
    }
    if (rc == MS_OK || rc == MS_EAGAIN) {
        rc = flush(copier, err);
    }
    return rc == MS_OK ? copy_leases_hold(&copier->leases, err) : rc;
}

static uint64_t quiet_ms(const struct copier *copier)
{
    return ms_clock_elapsed_ms(copier->changed_at, ms_clock_now());
}

/*
 * Sets copier->is_equal if the target store has caught up with the source store. The check has two
 * steps. First, if no source key is newer than copier->revision, all puts have been copied. Second,
 * if both stores also have the same number of keys, all deletes have been copied.
 *
 * Two simpler checks would not work. A quiet watch on the source store proves nothing, because the
 * watch might be lagging. Waiting for the watch to reach the source's revision could take forever,
 * because writes outside the copied prefix also raise that revision.
 */
static int check_equal(struct copier *copier, struct ms_err *err)
{
    struct client *client = copier->source.client;
    /*
     * Searching the source for keys newer than copier->revision is expensive, because etcd loads
     * every value. A copy without a prefix rarely needs the search, because its watch sees every
     * write and so reaches the source's revision. Such a copy searches only after the watch has
     * been quiet for a long time.
     */
    const bool may_search =
        copier->source.prefix.len_bytes > 0 || quiet_ms(copier) > client->options.timeout_ms / 2;
    struct page source = {0};
    int rc = count_keys(copier, client, &source, err);

    if (rc == MS_OK && source.revision != copier->revision) {
        struct query newer = copied_range(copier);

        if (!may_search) {
            return MS_OK;
        }
        newer.request.min_mod_revision = (int64_t)copier->revision + 1;
        newer.request.limit = 1;
        rc = scan_page(client, newer, &source, err);
    }
    if (rc == MS_OK) {
        rc = copier_count(copier, err);
    }
    if (rc == MS_OK && source.records.count == 0 && source.total == copier->keys) {
        copier->is_equal = true;
        copier->revision = source.revision;
        copy_sink_stay_above(&copier->sink, source.revision);
    } else if (rc == MS_OK && source.revision == copier->revision) {
        /*
         * The key counts differ. Either another client writes to the target, or a lease has expired
         * there and its keys were deleted. To find out which, renew the leases now: renewing an
         * expired lease fails with MS_ENOENT. Copying again can repair only that case.
         */
        copier->leases.renew_at = ms_clock_now();
        rc = copy_leases_hold(&copier->leases, err);
        rc = rc != MS_OK ? rc
                         : ms_err_set(err, MS_ECORRUPT, 0,
                                      "the target has %" PRIu64 " keys instead of %" PRIu64
                                      "; another client is writing to it",
                                      copier->keys, source.total);
    }
    records_fini(&source.records);
    return rc;
}

static bool should_check_equal(struct copier *copier)
{
    const uint64_t pause_ms = copier->source.client->options.timeout_ms / 2;

    if (!copier->sink.is_mirror) {
        return !copier->is_equal && quiet_ms(copier) >= QUIET_MS;
    }
    /*
     * check_equal() is expensive, because it counts all keys. A mirror therefore runs it only if
     * the source's revision has advanced but the watch has delivered no change for pause_ms.
     */
    if (copier->sink.position.source_revision <= copier->revision || quiet_ms(copier) <= pause_ms ||
        !client_has_passed(copier->compare_at)) {
        return false;
    }
    copier->compare_at = ms_clock_add_ms(ms_clock_now(), pause_ms);
    return true;
}

static int follow_keys(struct copier *copier, struct ms_err *err)
{
    const int rc = drain(copier, QUIET_MS, err);

    return rc == MS_OK && should_check_equal(copier) ? check_equal(copier, err) : rc;
}

/* Applies to the target store all changes up to the source store's current revision. */
static int catch_up_keys(struct copier *copier, struct ms_err *err)
{
    const uint64_t timeout_ms = copier->source.client->options.timeout_ms;
    const struct ms_instant give_up_at = ms_clock_add_ms(ms_clock_now(), timeout_ms);
    uint64_t wanted;
    int rc = read_source_revision(copier, &wanted, err);

    copier->is_equal = false;
    while (rc == MS_OK && copier->revision < wanted) {
        rc = follow_keys(copier, err);
        if (rc == MS_OK && copier->revision < wanted && client_has_passed(give_up_at) &&
            quiet_ms(copier) > timeout_ms) {
            rc = ms_err_set(err, MS_ECORRUPT, 0,
                            "the target differs from the source, which reports no further "
                            "changes; another client may be writing to the target");
        }
    }
    return rc;
}

static int on_lease_progress(void *ctx, uint64_t done, uint64_t total, struct ms_err *err)
{
    struct copier *copier = ctx;

    copier->activity = (struct copier_activity){"copying", "leases", done, total};
    return copy_leases_hold(&copier->leases, err);
}

static int sync_leases(struct copier *copier, struct ms_err *err)
{
    const struct copier_activity before = copier->activity;
    const struct ms_instant began = ms_clock_now();
    const int rc = copy_leases_sync(&copier->leases, on_lease_progress, copier, err);
    const uint64_t pause_ms = LEASE_SYNC_FACTOR * ms_clock_elapsed_ms(began, ms_clock_now());

    copier->sync_leases_at = ms_clock_add_ms(ms_clock_now(), MAX(pause_ms, LEASE_SYNC_MS));
    copier->activity = before;
    return rc;
}

int copier_follow(struct copier *copier, struct ms_err *err)
{
    int rc;

    copier->activity = (struct copier_activity){"following", "changes", copier->sink.written, 0};
    rc = follow_keys(copier, err);
    if (rc == MS_OK && client_has_passed(copier->sync_leases_at)) {
        rc = sync_leases(copier, err);
        rc = rc == MS_OK ? copy_leases_remove_ended(&copier->leases, copier->revision, err) : rc;
    }
    return rc;
}

int copier_catch_up(struct copier *copier, struct ms_err *err)
{
    int rc;

    copier->activity = (struct copier_activity){"catching up", "changes", copier->sink.written, 0};
    rc = sync_leases(copier, err);
    if (rc == MS_OK) {
        rc = catch_up_keys(copier, err);
    }
    if (rc == MS_OK) {
        rc = copy_leases_remove_ended(&copier->leases, copier->revision, err);
    }
    return rc == MS_OK ? copy_sink_raise(&copier->sink, err) : rc;
}

/* ---- walking over all keys ---- */

struct walk {
    struct scan source;
    copier_difference_fn *on_difference;
    void *ctx;
    bool is_copy;
    bool needs_equal_versions; /* If false, a key may have a higher version in the target. */
};

/*
 * Returns true if the target's key (`found`) must be replaced by the source's key (`wanted`). A
 * lower mod_revision in the target counts as a difference, because a client that moves to the
 * target would see the revision go backward.
 */
static bool differs(const struct walk *walk, const struct record *wanted,
                    const struct record *found)
{
    return wanted->lease != found->lease || wanted->create_revision != found->create_revision ||
           wanted->mod_revision > found->mod_revision || wanted->version > found->version ||
           (walk->needs_equal_versions && wanted->version != found->version) ||
           bytes_compare(wanted->value, found->value) != 0;
}

/* Compares a page of the source with the same range of the target. Both are in key order. */
static int compare_page(const struct walk *walk, struct scan *target, struct ms_err *err)
{
    const struct records *page = &walk->source.page.records;
    const struct record *found = NULL;
    int rc = scan_next(target, &found, err);

    for (size_t at = 0; rc == MS_OK && (at < page->count || found != NULL);) {
        const int order = at == page->count ? 1
                          : found == NULL   ? -1
                                            : bytes_compare(page->at[at].key, found->key);

        if (order > 0) {
            const struct record deletion = {.key = found->key, .is_deletion = true};

            rc = walk->on_difference(walk->ctx, &deletion, err);
        } else if (order < 0 || differs(walk, &page->at[at], found)) {
            rc = walk->on_difference(walk->ctx, &page->at[at], err);
        }
        at += order <= 0;
        if (rc == MS_OK && order >= 0) {
            rc = scan_next(target, &found, err);
        }
    }
    return rc;
}

/*
 * Copies the changes that the watch has delivered so far. Then reads the next page of source keys
 * at copier->revision, the revision that the copy has reached.
 */
static int read_page(struct copier *copier, struct scan *scan, struct ms_err *err)
{
    int rc = drain(copier, 0, err);

    for (unsigned attempts = 1; rc == MS_OK; attempts++) {
        scan->revision = copier->revision;
        rc = scan_next_page(scan, err);
        if (rc != MS_ECOMPACTED || attempts == PAGE_ATTEMPTS_MAX) {
            break;
        }
        rc = catch_up_keys(copier, err);
    }
    return rc;
}

/* Notes that all keys up to the end of the current page have been written. */
static void advance_position(struct copier *copier, const struct page *page)
{
    struct ms_standby_position *position = &copier->sink.position;

    if (page->has_more) {
        /*
         * Record the last key as the point at which an interrupted copy resumes. A long key can be
         * truncated, because resuming at an earlier key is safe.
         */
        const struct bytes last = page->records.at[page->records.count - 1].key;

        position->next_key_bytes = (uint32_t)MIN(last.len_bytes, sizeof(position->next_key));
        memcpy(position->next_key, last.data, position->next_key_bytes);
    } else {
        position->next_key_bytes = 0;
        position->flags &= ~(uint32_t)MS_STANDBY_COPYING_KEYS;
    }
}

static int walk_page(struct copier *copier, struct walk *walk, struct ms_err *err)
{
    const struct records *page = &walk->source.page.records;
    struct query range = query_prefix(copier->source.prefix);
    struct bytes first = {0};
    struct bytes end = {0};
    struct scan target;
    /* Scan the target from the key at which the source's next page starts. */
    int rc = bytes_copy(&first, query_first_key(&walk->source.query), err);

    rc = rc == MS_OK ? read_page(copier, &walk->source, err) : rc;
    if (walk->source.page.has_more) {
        end = query_first_key(&walk->source.query);
    }
    if (rc == MS_OK && page->count > 0) {
        rc = copy_sink_check_key(page->at[page->count - 1].key, err);
    }
    if (rc == MS_OK) {
        rc = copy_leases_ensure(&copier->leases, page, err);
    }
    range.request.key = bytes_to_span(first);
    range.request.range_end = bytes_to_span(end);
    scan_init(&target, copier->sink.client, range);
    if (rc == MS_OK) {
        rc = compare_page(walk, &target, err);
    }
    scan_fini(&target);
    bytes_free(&first);
    if (rc == MS_OK && walk->is_copy) {
        bytes_free(&copier->copied_end);
        rc = end.len_bytes > 0 ? bytes_copy(&copier->copied_end, end, err) : MS_OK;
    }
    copier->activity.total = copier->activity.done + walk->source.page.total;
    copier->activity.done += page->count;
    return rc == MS_OK ? flush(copier, err) : rc;
}

static int walk_keys(struct copier *copier, struct walk *walk, struct ms_err *err)
{
    const struct ms_standby_position *position = &copier->sink.position;
    struct query range = query_prefix(copier->source.prefix);
    uint8_t first_key[sizeof(position->next_key)];
    int rc = MS_OK;

    copier->activity =
        (struct copier_activity){.what = walk->is_copy ? "copying" : "verifying", .unit = "keys"};
    /* The position may change while the scan borrows its key. */
    memcpy(first_key, position->next_key, position->next_key_bytes);
    range.request.key = (struct v3_span){first_key, position->next_key_bytes};
    scan_init(&walk->source, copier->source.client, range);
    if (walk->is_copy) {
        rc = bytes_copy(&copier->copied_end, query_first_key(&range), err);
    }
    while (rc == MS_OK && walk->source.page.has_more) {
        rc = walk_page(copier, walk, err);
        if (rc == MS_OK && walk->is_copy) {
            advance_position(copier, &walk->source.page);
            rc = copier->on_page != NULL ? copier->on_page(copier->ctx, err) : MS_OK;
        }
    }
    scan_fini(&walk->source);
    copier->is_equal = false;
    return rc;
}

static int fix_difference(void *ctx, const struct record *change, struct ms_err *err)
{
    return add_changes(ctx, change, 1, err);
}

static int copy_all_leases(struct copier *copier, struct ms_err *err)
{
    /*
     * A standby must have only the source's leases. Treat its existing leases as copies, so that
     * sync_leases() checks them against the source. An import ignores the target's existing leases.
     */
    const int rc = copier->sink.is_mirror ? copy_leases_adopt(&copier->leases, err) : MS_OK;

    copier->activity = (struct copier_activity){.what = "copying", .unit = "leases"};
    return rc == MS_OK ? sync_leases(copier, err) : rc;
}

/*
 * Starts watching the source for changes after the revision in sink.position. If the copy of the
 * existing keys is incomplete, also copies the remaining keys.
 */
static int watch_and_walk(struct copier *copier, struct ms_err *err)
{
    struct walk walk = {.on_difference = fix_difference,
                        .ctx = copier,
                        .is_copy = true,
                        .needs_equal_versions = copier->sink.is_mirror};

    copier->is_equal = false;
    copier->revision = copier->sink.position.revision;
    copier->changed_at = ms_clock_now();
    client_watcher_init(&copier->watcher, copier->source.client,
                        query_prefix(copier->source.prefix), copier->revision + 1);
    return (copier->sink.position.flags & MS_STANDBY_COPYING_KEYS) != 0
               ? walk_keys(copier, &walk, err)
               : MS_OK;
}

/* Resets the copier, raises the target's revision above the source's, and copies the leases. */
static int restart(struct copier *copier, struct ms_err *err)
{
    uint64_t revision;
    int rc;

    copier_fini(copier);
    rc = read_source_revision(copier, &revision, err);
    rc = rc == MS_OK ? copy_sink_raise(&copier->sink, err) : rc;
    return rc == MS_OK ? copy_all_leases(copier, err) : rc;
}

int copier_copy(struct copier *copier, struct ms_err *err)
{
    struct ms_standby_position *position = &copier->sink.position;
    int rc;

    position->flags |= MS_STANDBY_COPYING_KEYS;
    position->next_key_bytes = 0;
    rc = restart(copier, err);
    if (rc == MS_OK) {
        rc = read_source_revision(copier, &position->revision, err);
    }
    return rc == MS_OK ? watch_and_walk(copier, err) : rc;
}

int copier_resume(struct copier *copier, struct ms_err *err)
{
    const int rc = restart(copier, err);

    return rc == MS_OK ? watch_and_walk(copier, err) : rc;
}

int copier_verify(struct copier *copier, copier_difference_fn *on_difference, void *ctx,
                  struct ms_err *err)
{
    return walk_keys(copier, &(struct walk){.on_difference = on_difference, .ctx = ctx}, err);
}
