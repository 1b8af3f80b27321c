#include "common/read/incremental_scan.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/err.h"

/*
 * Maximum number of bytes that one value adds to the cost of a scan that skips values
 * (without_values). Such a scan reads only the value's metadata.
 */
#define SKIPPED_VALUE_BYTES_MAX 512

static bool budget_exhausted(const struct ms_incremental_scan *scan)
{
    return scan->cost_bytes >= scan->allowed_bytes;
}

/*
 * Returns the revision to pass to the underlying ms_kv_reader. This is `wanted`, except that 0
 * ("latest") is replaced with the scan's revision once the store has moved past that revision.
 * Until then, 0 is kept because lookups at revision 0 are cheaper.
 */
static uint64_t revision_for(const struct ms_incremental_scan *scan, uint64_t wanted)
{
    return wanted != 0 || scan->revision == scan->meta.revision ? wanted : scan->revision;
}

static int scan_meta(void *ctx, struct ms_store_meta *out)
{
    const struct ms_incremental_scan *scan = ctx;

    *out = scan->meta;
    out->revision = scan->revision;
    out->keys = scan->keys;
    return MS_OK;
}

static int scan_get(void *ctx, const uint8_t *key, size_t key_bytes, uint64_t revision,
                    struct ms_kv *out)
{
    struct ms_incremental_scan *scan = ctx;
    int rc;

    if (budget_exhausted(scan)) {
        return MS_EAGAIN;
    }
    rc = scan->inner.get(scan->inner.ctx, key, key_bytes, revision_for(scan, revision), out);
    scan->cost_bytes += MS_KEY_COST_BYTES + (rc == MS_OK ? out->value_bytes : 0);
    return rc;
}

struct walk_state {
    struct ms_incremental_scan *scan;
    const struct ms_scan *range;
    ms_kv_visit *visit;
    void *ctx;
};

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    const struct walk_state *walk_state = ctx;
    struct ms_incremental_scan *scan = walk_state->scan;
    const struct ms_scan *range = walk_state->range;

    scan->cost_bytes +=
        MS_KEY_COST_BYTES + kv->key_bytes +
        (range->without_values ? MIN(kv->value_bytes, SKIPPED_VALUE_BYTES_MAX) : kv->value_bytes);
    if ((kv->mod_revision != 0 || range->include_deleted) &&
        !walk_state->visit(walk_state->ctx, kv)) {
        return false;
    }
    if (budget_exhausted(scan)) {
        memcpy(scan->last, kv->key, kv->key_bytes);
        scan->last_bytes = kv->key_bytes;
        return false;
    }
    return true;
}

static int scan_walk(void *ctx, const struct ms_scan *range, ms_kv_visit *visit, void *visit_ctx)
{
    struct ms_incremental_scan *scan = ctx;
    struct walk_state walk_state = {.scan = scan, .range = range, .visit = visit, .ctx = visit_ctx};
    struct ms_scan rest = *range;

    if (budget_exhausted(scan)) {
        return MS_EAGAIN;
    }
    rest.revision = revision_for(scan, range->revision);
    rest.include_deleted = true;
    if (scan->last_bytes > 0) {
        rest.from = scan->last;
        rest.from_bytes = scan->last_bytes;
        rest.after = true;
    }
    scan->last_bytes = 0;
    scan->cost_bytes += MS_KEY_COST_BYTES;
    MS_TRY(scan->inner.walk(scan->inner.ctx, &rest, on_key, &walk_state));
    return scan->last_bytes > 0 ? MS_EAGAIN : MS_OK;
}

struct history_state {
    struct ms_incremental_scan *scan;
    ms_change_visit *visit;
    void *ctx;
};

static bool on_change(void *ctx, const struct ms_change *change)
{
    const struct history_state *state = ctx;

    state->scan->cost_bytes += MS_KEY_COST_BYTES + change->kv.key_bytes + change->kv.value_bytes;
    return change->kv.mod_revision <= state->scan->revision && state->visit(state->ctx, change);
}

static int scan_history(void *ctx, const struct ms_history_pos *from, ms_change_visit *visit,
                        void *visit_ctx)
{
    struct ms_incremental_scan *scan = ctx;
    struct history_state state = {.scan = scan, .visit = visit, .ctx = visit_ctx};

    return scan->inner.history(scan->inner.ctx, from, on_change, &state);
}

static int scan_charge(void *ctx, size_t cost_bytes)
{
    struct ms_incremental_scan *scan = ctx;

    if (budget_exhausted(scan)) {
        return MS_EAGAIN;
    }
    scan->cost_bytes += cost_bytes;
    return MS_OK;
}

void ms_incremental_scan_init(struct ms_incremental_scan *scan)
{
    scan->revision = 0;
    scan->last_bytes = 0;
}

int ms_incremental_scan_begin(struct ms_incremental_scan *scan, const struct ms_kv_reader *inner,
                              size_t allowed_bytes, struct ms_kv_reader *out)
{
    int rc = inner->meta(inner->ctx, &scan->meta);

    scan->inner = *inner;
    scan->allowed_bytes = allowed_bytes;
    scan->cost_bytes = 0;
    if (rc != MS_OK) {
        return rc;
    }
    if (scan->revision == 0) {
        scan->revision = scan->meta.revision;
        scan->keys = scan->meta.keys;
    } else if (scan->revision < scan->meta.compact_revision ||
               scan->revision > scan->meta.revision) {
        return MS_ECOMPACTED;
    }
    *out = (struct ms_kv_reader){.meta = scan_meta,
                                 .get = scan_get,
                                 .walk = scan_walk,
                                 .history = scan_history,
                                 .charge = scan_charge,
                                 .ctx = scan,
                                 .has_count_index = inner->has_count_index};
    return MS_OK;
}
