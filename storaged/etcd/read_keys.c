/*
 * Converts the keys in four steps:
 *
 *   1. Scan etcd's changes, and sort them by key. Each becomes a struct version, without its value.
 *   2. Scan the versions by key. This finds the live keys and their leases, and the versions that
 *      a compaction has made unreadable. etcd may not have removed all of those yet.
 *   3. Scan the versions by key again, and write the list of revisions of each key.
 *   4. Scan etcd's changes again, and write them with their values.
 */
#include "storaged/etcd/read_keys.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/be.h"
#include "common/kv/command.h"
#include "storaged/disk/sorter.h"
#include "storaged/etcd/schema.h"
#include "storaged/state_machine/history_size.h"
#include "storaged/state_machine/lease_table.h"

/*
 * Size of a histogram of the history's bytes by revision. Each bin covers a run of consecutive
 * changes. The histogram is needed because the sizes are computed in key order, but
 * history_size_add() takes them in revision order.
 */
#define HISTORY_BINS 1024

/* Progress is reported once for this many changes, because each report reads the clock. */
#define PROGRESS_STEPS 64

/* One change to a key, without its value. */
struct version {
    /* position among etcd's changes; big-endian, so that the sorter orders a key's versions by it
     */
    uint8_t ordinal[sizeof(uint64_t)];
    uint64_t revision;
    uint64_t lease;
    uint32_t sub;
    uint32_t value_bytes : 31;
    uint32_t is_tombstone : 1;
};

struct etcd_keys {
    struct etcd_keys_options options;
    struct ms_store_meta meta;
    const struct engine_sink *sink;
    uint64_t *leases; /* lease IDs in ascending order */
    size_t lease_count;
    size_t lease_capacity;
    struct sorter *versions;    /* key -> struct version */
    struct sorter *attachments; /* name -> value of the record that attaches a key to a lease */
    uint64_t changes;           /* number of etcd's changes */
    uint64_t change_bytes;      /* total size of the keys and values in etcd's changes */
    uint8_t *dropped;           /* one bit per change, set if the change is left out */
    uint64_t orphans;           /* number of live keys whose lease does not exist */
    uint64_t repeated_at;       /* last revision that changes a key twice, or 0 */
    struct history_size_bucket bins[HISTORY_BINS];
    uint64_t steps; /* number of calls of show_progress() */

    /* The state of the current scan. */
    uint64_t done;       /* number of changes or versions seen */
    uint64_t done_bytes; /* size of the changes seen */
    struct engine_rev last_change;
    struct version last; /* last version of `key` */
    size_t key_bytes;    /* 0 before the first key */
    uint8_t key[MS_KEY_BYTES_MAX];
    size_t rev_count;
    struct engine_rev revs[ENGINE_REVS_MAX]; /* revisions of `key` that are not written yet */
};

static int out_of_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
}

static void begin_scan(struct etcd_keys *keys)
{
    keys->done = 0;
    keys->done_bytes = 0;
    keys->last_change = (struct engine_rev){0};
    keys->key_bytes = 0;
}

static void show_progress(struct etcd_keys *keys, const char *phase, uint64_t done_bytes,
                          uint64_t total_bytes)
{
    if (keys->steps++ % PROGRESS_STEPS == 0) {
        keys->options.events->progress(keys->options.events->ctx, phase, done_bytes, total_bytes);
    }
}

/* ---- leases ---- */

static int decode_lease(struct ms_bytes name, struct ms_bytes message, struct lease *out,
                        struct ms_err *err)
{
    struct v3_proto_field fields[ETCD_LEASE_REMAINING_TTL + 1];
    int64_t remaining_s;

    if (name.len_bytes != sizeof(uint64_t) ||
        !v3_proto_read_fields(message, fields, ETCD_LEASE_REMAINING_TTL + 1) ||
        fields[ETCD_LEASE_ID].integer != ms_be_get_u64(name.data) ||
        fields[ETCD_LEASE_ID].integer == 0 || fields[ETCD_LEASE_TTL].integer > INT64_MAX) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the record of a lease is malformed");
    }
    *out = (struct lease){.node.id = fields[ETCD_LEASE_ID].integer,
                          .ttl_s = MIN(MAX(fields[ETCD_LEASE_TTL].integer, 1), MS_LEASE_TTL_MAX_S)};
    remaining_s = (int64_t)fields[ETCD_LEASE_REMAINING_TTL].integer;
    out->remaining_s = remaining_s > 0 ? MIN((uint64_t)remaining_s, out->ttl_s) : 0;
    return MS_OK;
}

static int collect_lease(void *ctx, struct ms_bytes name, struct ms_bytes message,
                         struct ms_err *err)
{
    struct etcd_keys *keys = ctx;
    struct lease lease = {.ttl_s = 0};

    MS_TRY(decode_lease(name, message, &lease, err));
    if (keys->lease_count == LEASES_MAX) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "there are more than %d leases, which is the limit of metastore; revoke "
                          "unused leases in etcd and save a new snapshot",
                          LEASES_MAX);
    }
    if (MS_ARRAY_RESERVE(&keys->leases, &keys->lease_capacity, keys->lease_count + 1) != MS_OK) {
        return out_of_memory(err);
    }
    keys->leases[keys->lease_count++] = lease.node.id;
    return MS_OK;
}

static bool has_lease(const struct etcd_keys *keys, uint64_t id)
{
    return keys->lease_count > 0 &&
           bsearch(&id, keys->leases, keys->lease_count, sizeof(id), ms_array_compare_u64) != NULL;
}

static int export_lease(void *ctx, struct ms_bytes name, struct ms_bytes message,
                        struct ms_err *err)
{
    const struct etcd_keys *keys = ctx;
    struct lease lease = {.ttl_s = 0};

    MS_TRY(decode_lease(name, message, &lease, err));
    lease.renewal_index = keys->meta.applied;
    return lease_table_export(keys->sink, &lease, err);
}

static int create_sorter(const struct etcd_keys *keys, struct sorter **out, struct ms_err *err)
{
    const struct sorter_options options = {.directory = keys->options.scratch_dir,
                                           .memory_bytes = keys->options.sort_bytes};

    return sorter_create(&options, out, err);
}

/* Calls `visit` for each of the sorter's items, in order. */
static int scan_sorted(struct sorter *sorter, bolt_visitor *visit, void *ctx, struct ms_err *err)
{
    MS_TRY(sorter_rewind(sorter, err));
    for (;;) {
        struct sorter_item item;
        const int rc = sorter_next(sorter, &item, err);

        if (rc != MS_OK) {
            return rc == MS_ENOENT ? MS_OK : rc;
        }
        MS_TRY(visit(ctx, (struct ms_bytes){item.key, item.key_bytes},
                     (struct ms_bytes){item.value, item.value_bytes}, err));
    }
}

static int export_attachment(void *ctx, struct ms_bytes name, struct ms_bytes key,
                             struct ms_err *err)
{
    const struct engine_sink *sink = ((const struct etcd_keys *)ctx)->sink;

    return sink->record(sink->ctx, name.data, name.len_bytes, key.data, key.len_bytes, err);
}

/* ---- etcd's changes ---- */

/*
 * In etcd's bucket `key`, each item is named after its revision. Decodes `name` into
 * keys->last_change, and fails unless the revision is later than the previous item's.
 */
static int decode_revision(struct etcd_keys *keys, struct ms_bytes name, struct ms_err *err)
{
    const bool is_tombstone = name.len_bytes > ETCD_REVISION_BYTES;
    const struct engine_rev *last = &keys->last_change;
    struct ms_wire wire = ms_wire_reader(name.data, name.len_bytes);
    uint64_t revision;
    uint64_t sub;

    etcd_wire_revision(&wire, &revision, &sub);
    if (is_tombstone) {
        ms_wire_constant(&wire, ETCD_TOMBSTONE_MARK, 1);
    }
    if (ms_wire_is_complete(&wire) && revision > 0 && revision <= ETCD_NUMBER_MAX &&
        sub < ENGINE_SUB_MAX && (revision > last->revision || sub > last->sub)) {
        keys->last_change = (struct engine_rev){revision, (uint32_t)sub, is_tombstone};
        return MS_OK;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "the change after revision %" PRIu64 " has an invalid revision",
                      last->revision);
}

/*
 * Decodes one item of etcd's bucket `key`. Sets out->kv.key_bytes to 0 if the item does not
 * describe a change that can be converted.
 */
static int decode_change(struct etcd_keys *keys, struct ms_bytes name, struct ms_bytes message,
                         struct engine_change *out, struct ms_err *err)
{
    const struct engine_rev *rev = &keys->last_change;
    struct v3_proto_field fields[ETCD_KV_LEASE + 1];
    const bool is_valid = v3_proto_read_fields(message, fields, ETCD_KV_LEASE + 1);
    const struct ms_bytes key = fields[ETCD_KV_KEY].bytes;
    struct ms_kv *kv = &out->kv;

    MS_TRY(decode_revision(keys, name, err));
    *out = (struct engine_change){.kv = {.mod_revision = rev->revision, .sub = rev->sub},
                                  .sub = rev->sub,
                                  .tombstone = rev->tombstone};
    keys->done_bytes += name.len_bytes + message.len_bytes;
    /*
     * Skip empty items, which `etcdutl snapshot restore --bump-revision` writes only to raise the
     * revision. Also skip tombstones of keys that are too long for metastore. Such a tombstone can
     * remain even after the key was deleted and compacted.
     */
    if (message.len_bytes == 0 || (out->tombstone && key.len_bytes > MS_KEY_BYTES_MAX)) {
        return MS_OK;
    }
    kv->key = key.data;
    kv->key_bytes = key.len_bytes;
    if (!out->tombstone) {
        kv->value = fields[ETCD_KV_VALUE].bytes.data;
        kv->value_bytes = fields[ETCD_KV_VALUE].bytes.len_bytes;
        kv->create_revision = fields[ETCD_KV_CREATE_REVISION].integer;
        kv->version = fields[ETCD_KV_VERSION].integer;
        kv->lease = fields[ETCD_KV_LEASE].integer;
    }
    if (!is_valid || key.len_bytes == 0 ||
        (!out->tombstone && (fields[ETCD_KV_MOD_REVISION].integer != rev->revision ||
                             kv->create_revision == 0 || kv->create_revision > rev->revision ||
                             kv->version == 0 || kv->version > ETCD_NUMBER_MAX))) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the change at revision %" PRIu64 " is malformed",
                          rev->revision);
    }
    if (key.len_bytes > MS_KEY_BYTES_MAX) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "the key written at revision %" PRIu64 " has %zu bytes, but metastore "
                          "allows at most %d; delete the key in etcd, compact the history and save "
                          "a new snapshot",
                          rev->revision, key.len_bytes, MS_KEY_BYTES_MAX);
    }
    return MS_OK;
}

static int collect_change(void *ctx, struct ms_bytes name, struct ms_bytes message,
                          struct ms_err *err)
{
    struct etcd_keys *keys = ctx;
    const struct bolt_reader *bolt = keys->options.bolt;
    struct engine_change change;
    struct version version;

    MS_TRY(decode_change(keys, name, message, &change, err));
    if (change.kv.key_bytes == 0) {
        return MS_OK;
    }
    show_progress(keys, "reading etcd's keys", keys->done_bytes, bolt->pages * bolt->page_bytes);
    version = (struct version){.revision = change.kv.mod_revision,
                               .lease = change.kv.lease,
                               .sub = change.sub,
                               .value_bytes = change.kv.value_bytes & INT32_MAX,
                               .is_tombstone = change.tombstone};
    ms_be_put_u64(version.ordinal, keys->changes++);
    return sorter_add(keys->versions,
                      &(struct sorter_item){change.kv.key, change.kv.key_bytes,
                                            (const uint8_t *)&version, sizeof(version)},
                      err);
}

static int export_change(void *ctx, struct ms_bytes name, struct ms_bytes message,
                         struct ms_err *err)
{
    struct etcd_keys *keys = ctx;
    const uint64_t ordinal = keys->done;
    struct engine_change change;

    MS_TRY(decode_change(keys, name, message, &change, err));
    if (change.kv.key_bytes == 0) {
        return MS_OK;
    }
    if (keys->done++ == keys->changes) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the file changed while it was being read");
    }
    show_progress(keys, "converting etcd's values", keys->done_bytes, keys->change_bytes);
    return isset(keys->dropped, ordinal) ? MS_OK
                                         : keys->sink->change(keys->sink->ctx, &change, err);
}

/* ---- versions in key order ---- */

static struct version take_version(struct etcd_keys *keys, const char *phase, struct ms_bytes value)
{
    struct version version;

    memcpy(&version, value.data, sizeof(version));
    show_progress(keys, phase, keys->done++ * sizeof(version), keys->changes * sizeof(version));
    return version;
}

static bool is_current_key(const struct etcd_keys *keys, struct ms_bytes key)
{
    return key.len_bytes == keys->key_bytes && memcmp(key.data, keys->key, key.len_bytes) == 0;
}

static void set_current_key(struct etcd_keys *keys, struct ms_bytes key)
{
    memcpy(keys->key, key.data, key.len_bytes);
    keys->key_bytes = key.len_bytes;
}

/*
 * Adds the size of an obsolete version of the current key to the history size. The size is counted
 * at the revision of `by`, the change that replaced or deleted the version.
 */
static void add_history(struct etcd_keys *keys, const struct version *version,
                        const struct version *by)
{
    struct history_size_bucket *bin =
        &keys->bins[ms_be_get_u64(by->ordinal) * HISTORY_BINS / keys->changes];

    if (by->revision > keys->meta.compact_revision) {
        bin->revision = MAX(bin->revision, by->revision);
        bin->bytes += keys->key_bytes + version->value_bytes + HISTORY_SIZE_VERSION_BYTES;
    }
}

static int add_live_key(struct etcd_keys *keys, struct ms_err *err)
{
    const struct ms_kv kv = {
        .lease = keys->last.lease, .mod_revision = keys->last.revision, .sub = keys->last.sub};
    uint8_t name[LEASE_ATTACHMENT_NAME_BYTES];

    keys->meta.keys++;
    if (kv.lease == 0) {
        return MS_OK;
    }
    if (!has_lease(keys, kv.lease)) {
        keys->orphans++;
        return MS_OK;
    }
    lease_table_attachment_name(&kv, name);
    return sorter_add(keys->attachments,
                      &(struct sorter_item){name, sizeof(name), keys->key, keys->key_bytes}, err);
}

/*
 * Classifies the key version in keys->last as compacted, part of the history, or live. `next` is
 * the following version of the same key, or NULL.
 */
static int classify(struct etcd_keys *keys, const struct version *next, struct ms_err *err)
{
    const uint64_t compacted = keys->meta.compact_revision;
    const struct version *last = &keys->last;

    if (keys->key_bytes == 0) {
        return MS_OK;
    }
    if (next != NULL && next->revision == last->revision) {
        keys->repeated_at = MAX(keys->repeated_at, last->revision);
    }
    if ((next != NULL && next->revision <= compacted) ||
        (last->is_tombstone && last->revision < compacted)) {
        const uint64_t ordinal = ms_be_get_u64(last->ordinal);

        keys->dropped[ordinal / 8] |= (uint8_t)(1U << ordinal % 8);
    } else if (last->is_tombstone) {
        add_history(keys, last, last);
    } else if (next != NULL) {
        add_history(keys, last, next);
    } else {
        return add_live_key(keys, err);
    }
    return MS_OK;
}

static int classify_version(void *ctx, struct ms_bytes key, struct ms_bytes value,
                            struct ms_err *err)
{
    struct etcd_keys *keys = ctx;
    const struct version version = take_version(keys, "sorting etcd's keys", value);
    const int rc = classify(keys, is_current_key(keys, key) ? &version : NULL, err);

    set_current_key(keys, key);
    keys->last = version;
    return rc;
}

/*
 * Classifies every key version as compacted, part of the history, or live. Can be called again with
 * a higher compact revision.
 */
static int classify_all(struct etcd_keys *keys, struct ms_err *err)
{
    sorter_destroy(keys->attachments);
    keys->attachments = NULL;
    keys->meta.keys = 0;
    keys->orphans = 0;
    memset(keys->bins, 0, sizeof(keys->bins));
    begin_scan(keys);
    MS_TRY(create_sorter(keys, &keys->attachments, err));
    MS_TRY(scan_sorted(keys->versions, classify_version, keys, err));
    return classify(keys, NULL, err);
}

static int flush_revs(struct etcd_keys *keys, struct ms_err *err)
{
    const size_t count = keys->rev_count;

    keys->rev_count = 0;
    return count == 0 ? MS_OK
                      : keys->sink->key(keys->sink->ctx, keys->key, keys->key_bytes, keys->revs,
                                        count, err);
}

static int export_version(void *ctx, struct ms_bytes key, struct ms_bytes value, struct ms_err *err)
{
    struct etcd_keys *keys = ctx;
    const struct version version = take_version(keys, "converting etcd's keys", value);
    int rc = MS_OK;

    if (isset(keys->dropped, ms_be_get_u64(version.ordinal))) {
        return MS_OK;
    }
    if (!is_current_key(keys, key) || keys->rev_count == ENGINE_REVS_MAX) {
        rc = flush_revs(keys, err);
        set_current_key(keys, key);
    }
    keys->revs[keys->rev_count++] =
        (struct engine_rev){version.revision, version.sub, version.is_tombstone};
    return rc;
}

/* ---- the interface ---- */

static int collect(struct etcd_keys *keys, struct ms_err *err)
{
    const struct etcd_keys_options *options = &keys->options;

    MS_TRY(bolt_reader_scan(options->bolt, ETCD_BUCKET_LEASE, false, collect_lease, keys, err));
    MS_TRY(create_sorter(keys, &keys->versions, err));
    MS_TRY(bolt_reader_scan(options->bolt, ETCD_BUCKET_KEY, true, collect_change, keys, err));
    keys->change_bytes = keys->done_bytes;
    keys->meta.revision = MAX(MAX(keys->last_change.revision, keys->meta.compact_revision), 1);
    keys->dropped = calloc(keys->changes / CHAR_BIT + 1, 1);
    return keys->dropped != NULL ? MS_OK : out_of_memory(err);
}

int etcd_keys_create(const struct etcd_keys_options *options, struct ms_store_meta *meta,
                     struct etcd_keys **out, struct ms_err *err)
{
    struct etcd_keys *keys = calloc(1, sizeof(*keys));
    int rc;

    if (keys == NULL) {
        return out_of_memory(err);
    }
    keys->options = *options;
    keys->meta = *meta;
    MS_TRY_GOTO(fail, collect(keys, err));
    MS_TRY_GOTO(fail, classify_all(keys, err));
    /*
     * metastore's engines cannot store two changes of one key in the same revision. If etcd's
     * history has such a revision, compact the history up to it, which leaves only the key's final
     * state. This happens when a transaction deletes an open-ended range and also puts a key in
     * that range.
     */
    if (keys->repeated_at > keys->meta.compact_revision) {
        etcd_warn(options->events,
                  "the history before revision %" PRIu64 " is not converted, because that revision "
                  "changes a key twice; the current keys are not affected",
                  keys->repeated_at);
        keys->meta.compact_revision = keys->repeated_at;
        MS_TRY_GOTO(fail, classify_all(keys, err));
    }
    if (keys->orphans > 0) {
        etcd_warn(options->events,
                  "%" PRIu64 " keys are attached to leases that do not exist; as in etcd, these "
                  "keys will not expire",
                  keys->orphans);
    }
    *meta = keys->meta;
    *out = keys;
    return MS_OK;
fail:
    etcd_keys_destroy(keys);
    return rc;
}

void etcd_keys_destroy(struct etcd_keys *keys)
{
    if (keys != NULL) {
        free(keys->dropped);
        sorter_destroy(keys->attachments);
        sorter_destroy(keys->versions);
        free(keys->leases);
        free(keys);
    }
}

size_t etcd_keys_lease_count(const struct etcd_keys *keys)
{
    return keys->lease_count;
}

static int export_history_size(const struct etcd_keys *keys, struct ms_err *err)
{
    struct history_size history_size = {.count = 0};

    for (size_t i = 0; i < HISTORY_BINS; i++) {
        if (keys->bins[i].bytes > 0) {
            history_size_add(&history_size, keys->bins[i].revision, keys->bins[i].bytes);
        }
    }
    return history_size_export(&history_size, keys->sink, err);
}

int etcd_keys_export(struct etcd_keys *keys, const struct engine_sink *sink, struct ms_err *err)
{
    const struct bolt_reader *bolt = keys->options.bolt;

    keys->sink = sink;
    MS_TRY(scan_sorted(keys->attachments, export_attachment, keys, err));
    MS_TRY(bolt_reader_scan(bolt, ETCD_BUCKET_LEASE, false, export_lease, keys, err));
    MS_TRY(export_history_size(keys, err));
    begin_scan(keys);
    MS_TRY(scan_sorted(keys->versions, export_version, keys, err));
    MS_TRY(flush_revs(keys, err));
    begin_scan(keys);
    return bolt_reader_scan(bolt, ETCD_BUCKET_KEY, true, export_change, keys, err);
}
