#include "supervisor/ctl/copy/seed.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/os/file.h"
#include "supervisor/ctl/client/change_file.h"

struct seed {
    struct copy_sink *sink;
    struct copy_activity *activity;
    uint64_t revision; /* The standby's, before the seed. */
    struct copy_extract snapshot;
    struct buffer input;
    struct record item; /* The next item, which points into `input`. Its key is empty at the end. */
    /* Sorted hashes of the standby's keys that the compacted history changed, but never deleted. */
    uint64_t *survivors;
    size_t survivor_count;
};

static int next_item(struct seed *seed, struct ms_err *err)
{
    return change_file_next(seed->snapshot.fd, &seed->input, &seed->item, &seed->activity->done,
                            err);
}

static int rewind_items(struct seed *seed, struct ms_err *err)
{
    (void)buffer_take(&seed->input, buffer_peek(&seed->input).len_bytes);
    seed->activity->done = 0;
    if (lseek(seed->snapshot.fd, 0, SEEK_SET) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot rewind the temporary file");
    }
    return MS_OK;
}

static bool has_old_key(const struct seed *seed)
{
    return seed->item.key.len_bytes > 0 && seed->item.mod_revision <= seed->revision;
}

static uint64_t hash_of(const struct record *record)
{
    return XXH3_64bits_withSeed(record->key.data, record->key.len_bytes, record->create_revision);
}

/* Reads the file up to the compact revision, and rewinds it. */
static int find_survivors(struct seed *seed, struct ms_err *err)
{
    const struct record *item = &seed->item;
    size_t capacity = 0;

    for (;;) {
        MS_TRY(next_item(seed, err));
        if (item->key.len_bytes == 0 || item->mod_revision > seed->snapshot.compact_revision) {
            break;
        }
        if (item->is_deletion || item->create_revision > seed->revision) {
            continue;
        }
        if (MS_ARRAY_RESERVE(&seed->survivors, &capacity, seed->survivor_count + 1) != MS_OK) {
            return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        }
        seed->survivors[seed->survivor_count++] = hash_of(item);
    }
    if (seed->survivor_count > 0) {
        qsort(seed->survivors, seed->survivor_count, sizeof(*seed->survivors),
              ms_array_compare_u64);
    }
    return rewind_items(seed, err);
}

static bool is_survivor(const struct seed *seed, const struct record *record)
{
    const uint64_t hash = hash_of(record);

    return seed->survivor_count > 0 && bsearch(&hash, seed->survivors, seed->survivor_count,
                                               sizeof(hash), ms_array_compare_u64) != NULL;
}

/* Handles a key of the standby whose version the snapshot does not have. */
static int delete_key(struct seed *seed, struct ms_bytes key, struct ms_err *err)
{
    const struct record deletion = {
        .key = key, .mod_revision = seed->revision + 1, .is_deletion = true};

    return seed->snapshot.compact_revision > seed->revision
               ? copy_sink_add(seed->sink, &deletion, err)
               : copy_sink_differs(key, seed->revision, err);
}

/* Merges the standby's keys with the snapshot's keys at the standby's revision. */
static int compare_old_keys(struct seed *seed, struct ms_err *err)
{
    struct query query = query_prefix(ms_bytes_of_text(""));
    const struct record *found = NULL;
    struct scan standby;
    int rc;

    query.request.keys_only = true;
    scan_init(&standby, seed->sink->client, query);
    MS_TRY_GOTO(out, scan_next(&standby, &found, err));
    while (found != NULL || has_old_key(seed)) {
        const int order = found == NULL       ? -1
                          : has_old_key(seed) ? ms_bytes_compare(seed->item.key, found->key)
                                              : 1;

        if (order > 0 && !is_survivor(seed, found)) {
            MS_TRY_GOTO(out, delete_key(seed, found->key, err));
        }
        if (order <= 0) {
            if (seed->item.mod_revision != 0 &&
                (order < 0 || found->mod_revision != seed->item.mod_revision)) {
                rc = copy_sink_differs(seed->item.key, seed->revision, err);
                goto out;
            }
            MS_TRY_GOTO(out, next_item(seed, err));
        }
        if (order >= 0) {
            MS_TRY_GOTO(out, scan_next(&standby, &found, err));
        }
    }
out:
    scan_fini(&standby);
    return rc;
}

static int write_items(struct seed *seed, struct ms_err *err)
{
    struct copy_sink *sink = seed->sink;

    while (seed->item.key.len_bytes > 0) {
        if (copy_sink_is_full(sink) && seed->item.mod_revision != copy_sink_revision(sink)) {
            MS_TRY(copy_sink_flush(sink, err));
        }
        MS_TRY(copy_sink_add(sink, &seed->item, err));
        MS_TRY(next_item(seed, err));
    }
    return copy_sink_flush(sink, err);
}

static int write_changes(struct seed *seed, struct ms_err *err)
{
    struct copy_sink *sink = seed->sink;
    /* Old values from before a demotion are never verified, and need not be the source's. */
    const bool has_own_history = sink->position.revision == 0 && seed->revision > 1;
    int rc;

    sink->compact_revision =
        MAX(sink->compact_revision,
            has_own_history ? seed->snapshot.revision : seed->snapshot.compact_revision);
    sink->position.flags |= MS_STANDBY_COPYING_KEYS;
    sink->position.verified_revision = 0;
    rc = write_items(seed, err);
    if (rc != MS_OK) {
        return rc == MS_ERANGE ? MS_EINVAL : rc; /* Another seed would fail in the same way. */
    }
    sink->position.revision = seed->snapshot.revision;
    return copy_sink_store(sink, err);
}

/* Checks that an empty standby would accept all items, and rewinds the file. */
static int try_items(struct seed *seed, struct ms_err *err)
{
    struct copy_sink *real = seed->sink;
    struct copy_trial trial = {0};
    struct copy_sink sink = {.client = real->client, .trial = &trial, .position = real->position};
    int rc;

    seed->sink = &sink;
    do {
        MS_TRY_GOTO(out, next_item(seed, err));
    } while (has_old_key(seed));
    MS_TRY_GOTO(out, write_changes(seed, err));
    rc = rewind_items(seed, err);
out:
    copy_sink_fini(&sink);
    seed->sink = real;
    return rc;
}

/* Opens the changes after the revision `base`. Call close_seed() even after an error. */
static int open_seed(struct seed *seed, const struct copy_source *source, uint64_t base,
                     struct ms_err *err)
{
    MS_TRY(copy_source_extract(source, MS_OFFLINE_EXTRACT_SEED, base, seed->activity,
                               &seed->snapshot, err));
    seed->input.limit_bytes = MS_STANDBY_STAGED_BYTES_MAX;
    if (seed->snapshot.revision < seed->revision) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "the snapshot has only revision %" PRIu64,
                          seed->snapshot.revision);
    }
    return MS_OK;
}

static void begin_activity(const struct seed *seed, const char *what)
{
    struct stat file;

    *seed->activity = (struct copy_activity){
        what, .total = fstat(seed->snapshot.fd, &file) == 0 ? (uint64_t)file.st_size : 0};
}

static void close_seed(struct seed *seed)
{
    seed->activity->what = NULL;
    copy_sink_fini(seed->sink);
    buffer_fini(&seed->input);
    free(seed->survivors);
    ms_file_close(seed->snapshot.fd);
}

int copy_seed(struct copier *copier, uint64_t revision, struct copy_activity *activity,
              struct ms_err *err)
{
    struct seed seed = {&copier->sink, activity, .revision = revision};
    int rc;

    MS_TRY_GOTO(out, open_seed(&seed, &copier->source, revision, err));
    MS_TRY_GOTO(out, copier->before_write(copier->ctx, seed.snapshot.revision, err));
    begin_activity(&seed, "writing");
    if (revision > 1) {
        MS_TRY_GOTO(out, find_survivors(&seed, err));
    } else if (copier->tries_first_seed) {
        MS_TRY_GOTO(out, try_items(&seed, err));
    }
    MS_TRY_GOTO(out, next_item(&seed, err));
    MS_TRY_GOTO(out, compare_old_keys(&seed, err));
    rc = write_changes(&seed, err);
out:
    close_seed(&seed);
    return rc;
}

/* ---- trials ---- */

static int skip_through(struct seed *seed, uint64_t revision, struct ms_err *err)
{
    while (has_old_key(seed) && seed->item.mod_revision <= revision) {
        MS_TRY(next_item(seed, err));
    }
    return MS_OK;
}

/* Compares the events after sink->compact_revision, and raises that if it cannot get to the end. */
static int compare_events(struct seed *seed, struct ms_err *err)
{
    struct copy_sink *sink = seed->sink;
    struct client_watcher watcher;
    const struct records *events = &watcher.changes;
    int rc = MS_OK;

    MS_TRY(skip_through(seed, sink->compact_revision, err));
    client_watcher_init(&watcher, sink->client, query_prefix(ms_bytes_of_text("")),
                        sink->compact_revision + 1);
    while (has_old_key(seed)) {
        MS_TRY_GOTO(
            out,
            client_watcher_next(
                &watcher, ms_clock_add_ms(ms_clock_now(), sink->client->options.timeout_ms), err));
        for (size_t i = 0; i < events->count && events->at[i].mod_revision <= seed->revision; i++) {
            if (!record_is_same(&events->at[i], &seed->item)) {
                watcher.compact_revision = MAX(seed->revision, events->at[i].mod_revision + 1);
                rc = MS_ECOMPACTED;
                goto out;
            }
            MS_TRY_GOTO(out, next_item(seed, err));
        }
    }
out:
    if (rc == MS_ECOMPACTED) {
        sink->compact_revision = MAX(watcher.compact_revision, sink->compact_revision + 1);
    }
    client_watcher_fini(&watcher);
    return rc == MS_ECOMPACTED ? MS_OK : rc;
}

int copy_seed_try(struct copier *copier, uint64_t revision, bool has_history,
                  struct copy_activity *activity, struct ms_err *err)
{
    struct copy_sink *sink = &copier->sink;
    struct seed seed = {sink, activity, .revision = revision};
    int rc;

    MS_TRY_GOTO(out, open_seed(&seed, &copier->source,
                               has_history ? MAX(sink->compact_revision, 1) : revision, err));
    begin_activity(&seed, "comparing");
    sink->compact_revision = MAX(sink->compact_revision, seed.snapshot.compact_revision);
    MS_TRY_GOTO(out, next_item(&seed, err));
    while (has_old_key(&seed)) {
        MS_TRY_GOTO(out, has_history ? compare_events(&seed, err) : next_item(&seed, err));
    }
    rc = write_changes(&seed, err);
out:
    close_seed(&seed);
    return rc;
}
