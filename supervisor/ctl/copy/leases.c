#include "supervisor/ctl/copy/leases.h"

#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/base/queue.h"
#include "common/kv/import.h"

/*
 * Maximum number of attempts to read a batch of TTLs. These requests can time out while many leases
 * are expiring, because etcd applies all pending entries before it responds.
 */
#define TTL_ATTEMPTS_MAX 6

/*
 * A lease can be revoked and granted with another TTL between two listings. Its TTL is therefore
 * read again for a new key, and each listing reads about this many TTLs again, in rotation.
 */
#define TTLS_PER_ROUND 64

/*
 * Only an id that a client has chosen is granted twice. Those that a server generates share their
 * high bits, so the last round reads the TTLs in all small groups of ids again, up to a limit that
 * bounds the pause of a takeover.
 */
#define GROUP_SHIFT   48
#define LAST_TTLS_MAX 1024

static_assert(MS_IMPORT_ITEMS_MAX <= CLIENT_REQUESTS_MAX, "the TTLs of a batch are read at once");

struct lease {
    struct ms_id_node node;
    /*
     * The TTL with which the lease was copied. A lease that already existed in the target
     * (copy_leases_adopt()) has 0 here until it is copied again.
     */
    uint64_t ttl_s;
    uint32_t tenant;
    /* The last round of copy_leases_sync() in which the source had the lease. */
    uint64_t seen_round;
    /*
     * The source's revision when the lease was found to have ended, or 0 if the lease may still
     * exist.
     */
    uint64_t ended_by;
    /* True if the real TTL is unknown, because the source no longer had the lease at copy time. */
    bool is_placeholder;
};

static struct lease *lease_of(struct ms_hash_node *link)
{
    return MS_CONTAINER_OF(link, struct lease, node.link);
}

static struct lease *find(const struct copy_leases *leases, uint64_t id)
{
    struct ms_id_node *node = ms_hash_table_find_id(&leases->table, id);

    return node != NULL ? lease_of(&node->link) : NULL;
}

/* Returns true if `lease`, which may be NULL, was copied with its TTL and has not ended. */
static bool is_live(const struct lease *lease)
{
    return lease != NULL && lease->ttl_s != 0 && lease->ended_by == 0 && !lease->is_placeholder;
}

void copy_leases_init(struct copy_leases *leases, const struct copy_source *source,
                      struct copy_sink *sink)
{
    *leases = (struct copy_leases){.source = source, .sink = sink};
    ms_hash_table_init(&leases->table, ms_hash_of_id);
}

static void free_lease(void *ctx, struct ms_hash_node *link)
{
    (void)ctx;
    free(lease_of(link));
}

void copy_leases_fini(struct copy_leases *leases)
{
    ms_hash_table_each(&leases->table, free_lease, NULL);
    ms_hash_table_fini(&leases->table);
    leases->ended_count = 0;
}

/* ---- new leases ---- */

static int read_ttls(struct copy_leases *leases, const uint64_t *ids, size_t count,
                     struct copy_lease *found, struct ms_err *err)
{
    for (unsigned attempts = 1;; attempts++) {
        const int rc = copy_source_read_ttls(leases->source, ids, count, found, err);

        if (rc != MS_EUNAVAILABLE || attempts == TTL_ATTEMPTS_MAX) {
            return rc;
        }
    }
}

static int remember(struct copy_leases *leases, const struct v3_import_lease *granted,
                    bool is_placeholder, struct ms_err *err)
{
    struct lease *lease = find(leases, (uint64_t)granted->id);

    if (lease == NULL) {
        lease = calloc(1, sizeof(*lease));
        if (lease != NULL) {
            lease->node.id = (uint64_t)granted->id;
        }
        if (lease == NULL || ms_hash_table_add(&leases->table, &lease->node.link) != MS_OK) {
            free(lease);
            return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        }
    }
    leases->ended_count -= lease->ended_by != 0;
    lease->ended_by = 0;
    lease->is_placeholder = is_placeholder;
    lease->ttl_s = granted->ttl;
    lease->tenant = granted->tenant;
    lease->seen_round = leases->round;
    return MS_OK;
}

/*
 * Copies up to MS_IMPORT_ITEMS_MAX leases with distinct ids. A lease that has already ended in the
 * source is skipped, unless have_keys is true. have_keys means that the caller is about to write
 * keys that are attached to these leases, so the leases must exist in the target.
 */
static int grant(struct copy_leases *leases, const uint64_t *ids, size_t count, bool have_keys,
                 struct ms_err *err)
{
    struct v3_import_lease grants[MS_IMPORT_ITEMS_MAX];
    struct copy_lease found[MS_IMPORT_ITEMS_MAX];
    size_t grant_count = 0;

    if (count > 0) {
        MS_TRY(read_ttls(leases, ids, count, found, err));
    }
    for (size_t i = 0; i < count; i++) {
        const struct lease *lease = find(leases, ids[i]);

        if (is_live(lease) ? found[i].ttl_s != 0 && (found[i].ttl_s != lease->ttl_s ||
                                                     found[i].tenant != lease->tenant)
                           : found[i].ttl_s != 0 || have_keys) {
            grants[grant_count] = (struct v3_import_lease){.id = (int64_t)ids[i],
                                                           .ttl = MAX(found[i].ttl_s, 1),
                                                           .action = V3_IMPORT_GRANT,
                                                           .tenant = found[i].tenant};
            MS_TRY(remember(leases, &grants[grant_count++], found[i].ttl_s == 0, err));
        }
    }
    return copy_sink_write_leases(leases->sink, grants, grant_count, err);
}

int copy_leases_adopt(struct copy_leases *leases, struct ms_err *err)
{
    const struct copy_source target = {.client = leases->sink->client};
    uint64_t *ids = NULL;
    size_t count = 0;
    int rc = copy_source_list_leases(&target, &ids, &count, err);

    copy_leases_fini(leases);
    if (rc != MS_OK) {
        goto out;
    }
    for (size_t i = 0; i < count; i++) {
        MS_TRY_GOTO(out,
                    remember(leases, &(struct v3_import_lease){.id = (int64_t)ids[i]}, false, err));
    }
out:
    free(ids);
    return rc;
}

int copy_leases_compare(const struct copy_leases *leases, bool *is_equal, struct ms_err *err)
{
    const struct copy_source target = {.client = leases->sink->client};
    uint64_t *ids = NULL;
    size_t count = 0;
    const int rc = copy_source_list_leases(&target, &ids, &count, err);

    *is_equal = count == leases->table.count;
    for (size_t i = 0; i < count; i++) {
        *is_equal &= find(leases, ids[i]) != NULL;
    }
    free(ids);
    return rc;
}

/* Sorts the ids, removes duplicates and the id 0, and returns the number of ids that remain. */
static size_t make_distinct(uint64_t *ids, size_t count)
{
    size_t kept = 0;

    qsort(ids, count, sizeof(*ids), ms_array_compare_u64);
    for (size_t i = 0; i < count; i++) {
        if (ids[i] != (kept > 0 ? ids[kept - 1] : 0)) {
            ids[kept++] = ids[i];
        }
    }
    return kept;
}

int copy_leases_ensure(struct copy_leases *leases, const struct records *keys, struct ms_err *err)
{
    for (size_t at = 0; at < keys->count;) {
        uint64_t ids[MS_IMPORT_ITEMS_MAX];
        size_t count = 0;

        for (; at < keys->count && count < MS_IMPORT_ITEMS_MAX; at++) {
            const struct record *key = &keys->at[at];
            const struct lease *lease = key->lease != 0 ? find(leases, key->lease) : NULL;
            /*
             * If the key was modified after the copied lease ended, a client has granted a new
             * lease with the same id. That lease must be copied again.
             */
            const bool is_copied =
                lease != NULL && lease->ttl_s != 0 &&
                (lease->ended_by == 0 ? key->version > 1 : key->mod_revision <= lease->ended_by);

            if (key->lease != 0 && !is_copied) {
                ids[count++] = key->lease;
            }
        }
        MS_TRY(grant(leases, ids, make_distinct(ids, count), true, err));
    }
    return MS_OK;
}

/* ---- ended leases ---- */

struct selection {
    uint64_t ended_by;
    struct v3_import_lease *items;
    size_t count;
};

static void select_if_ended(void *ctx, struct ms_hash_node *link)
{
    struct selection *selection = ctx;
    const struct lease *lease = lease_of(link);

    if (lease->ended_by != 0 && lease->ended_by <= selection->ended_by) {
        selection->items[selection->count++] =
            (struct v3_import_lease){.id = (int64_t)lease->node.id, .action = V3_IMPORT_REMOVE};
    }
}

int copy_leases_remove_ended(struct copy_leases *leases, uint64_t revision, struct ms_err *err)
{
    struct selection ended = {revision,
                              .items = calloc(leases->ended_count + 1, sizeof(*ended.items))};
    int rc;

    if (ended.items == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    ms_hash_table_each(&leases->table, select_if_ended, &ended);
    MS_TRY_GOTO(out, copy_sink_write_leases(leases->sink, ended.items, ended.count, err));
    for (size_t i = 0; i < ended.count; i++) {
        struct lease *lease = find(leases, (uint64_t)ended.items[i].id);

        ms_hash_table_remove(&leases->table, &lease->node.link);
        leases->ended_count--;
        free(lease);
    }
out:
    free(ended.items);
    return rc;
}

/* ---- following the source ---- */

/* Returns the end of the group that starts at ids[first]. */
static size_t end_of_group(const uint64_t *ids, size_t count, size_t first)
{
    size_t end = first;

    while (end < count && ids[end] >> GROUP_SHIFT == ids[first] >> GROUP_SHIFT) {
        end++;
    }
    return end;
}

/*
 * Processes the sorted ids that the source has listed. For each lease that is already copied,
 * records in seen_round that it still exists. Moves the ids whose TTLs must be read to the front
 * of `ids`, and returns their number.
 */
static size_t note_listed(struct copy_leases *leases, uint64_t *ids, size_t count)
{
    const size_t rounds = count / TTLS_PER_ROUND + 1;
    size_t budget = leases->is_last_round ? LAST_TTLS_MAX : 0;
    size_t new_count = 0;
    size_t group_end = 0;
    bool reads_group = false;

    for (size_t i = 0; i < count; i++) {
        struct lease *lease = find(leases, ids[i]);

        if (i == group_end) {
            group_end = end_of_group(ids, count, i);
            reads_group = group_end - i <= budget;
            budget -= reads_group ? group_end - i : 0;
        }
        if (is_live(lease)) {
            lease->seen_round = leases->round;
        }
        if (!is_live(lease) || reads_group ||
            XXH3_64bits(&ids[i], sizeof(ids[i])) % rounds == leases->round % rounds) {
            ids[new_count++] = ids[i];
        }
    }
    return make_distinct(ids, new_count);
}

struct ending {
    struct copy_leases *leases;
    uint64_t revision;
};

static void note_if_ended(void *ctx, struct ms_hash_node *link)
{
    const struct ending *ending = ctx;
    struct lease *lease = lease_of(link);

    if (lease->seen_round != ending->leases->round && lease->ended_by == 0) {
        lease->ended_by = ending->revision;
        ending->leases->ended_count++;
    }
}

int copy_leases_sync(struct copy_leases *leases, struct ms_err *err)
{
    struct page now = {.revision = 0};
    uint64_t *ids = NULL;
    size_t count = 0;
    int rc;

    leases->round++;
    MS_TRY(copy_source_list_leases(leases->source, &ids, &count, err));
    count = note_listed(leases, ids, count);
    for (size_t done = 0; done < count; done += MS_IMPORT_ITEMS_MAX) {
        MS_TRY_GOTO(out,
                    grant(leases, ids + done, MIN(count - done, MS_IMPORT_ITEMS_MAX), false, err));
    }
    /*
     * Record the source's current revision in each lease that has just ended. At that revision, the
     * lease's keys no longer exist in the source.
     */
    MS_TRY_GOTO(out, copy_source_probe(leases->source, &now, err));
    ms_hash_table_each(&leases->table, note_if_ended, &(struct ending){leases, now.revision});
out:
    free(ids);
    return rc;
}
