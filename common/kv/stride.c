/*
 * stride: see stride.h.
 */
#include "common/kv/stride.h"

#include <string.h>

#include "common/err.h"

static bool is_spent(const struct ms_stride *stride)
{
    return stride->cost_bytes >= stride->allowed_bytes;
}

/* The newest is cheaper to find than one that is named. */
static uint64_t revision_for(const struct ms_stride *stride, uint64_t wanted)
{
    return wanted != 0 || stride->revision == stride->meta.revision ? wanted : stride->revision;
}

static int stride_meta(void *ctx, struct ms_store_meta *out)
{
    const struct ms_stride *stride = ctx;

    *out = stride->meta;
    out->revision = stride->revision;
    return MS_OK;
}

static int stride_get(void *ctx, const uint8_t *key, size_t key_bytes, uint64_t revision,
                      struct ms_kv *out)
{
    struct ms_stride *stride = ctx;
    int rc;

    if (is_spent(stride)) {
        return MS_EAGAIN;
    }
    rc = stride->inner.get(stride->inner.ctx, key, key_bytes, revision_for(stride, revision), out);
    stride->cost_bytes += MS_KEY_COST_BYTES + (rc == MS_OK ? out->value_bytes : 0);
    return rc;
}

struct walking {
    struct ms_stride *stride;
    ms_kv_visit *visit;
    void *ctx;
};

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    const struct walking *walking = ctx;
    struct ms_stride *stride = walking->stride;

    stride->cost_bytes += MS_KEY_COST_BYTES + kv->key_bytes + kv->value_bytes;
    if (kv->mod_revision != 0 && !walking->visit(walking->ctx, kv)) {
        return false;
    }
    if (is_spent(stride)) {
        memcpy(stride->last, kv->key, kv->key_bytes);
        stride->last_bytes = kv->key_bytes;
        return false;
    }
    return true;
}

static int stride_walk(void *ctx, const struct ms_scan *range, ms_kv_visit *visit, void *visit_ctx)
{
    struct ms_stride *stride = ctx;
    struct walking walking = {.stride = stride, .visit = visit, .ctx = visit_ctx};
    struct ms_scan rest = *range;
    int rc;

    if (is_spent(stride)) {
        return MS_EAGAIN;
    }
    rest.revision = revision_for(stride, range->revision);
    rest.shows_dead = true;
    if (stride->last_bytes > 0) {
        rest.from = stride->last;
        rest.from_bytes = stride->last_bytes;
        rest.after = true;
    }
    stride->last_bytes = 0;
    stride->cost_bytes += MS_KEY_COST_BYTES;
    rc = stride->inner.walk(stride->inner.ctx, &rest, on_key, &walking);
    return rc == MS_OK && stride->last_bytes > 0 ? MS_EAGAIN : rc;
}

void ms_stride_init(struct ms_stride *stride)
{
    stride->revision = 0;
    stride->last_bytes = 0;
}

int ms_stride_begin(struct ms_stride *stride, const struct ms_kv_reader *inner, size_t allowed_bytes,
                    struct ms_kv_reader *out)
{
    int rc = inner->meta(inner->ctx, &stride->meta);

    stride->inner = *inner;
    stride->allowed_bytes = allowed_bytes;
    stride->cost_bytes = 0;
    if (rc != MS_OK) {
        return rc;
    }
    if (stride->revision == 0) {
        stride->revision = stride->meta.revision;
    } else if (stride->revision < stride->meta.compact_revision ||
               stride->revision > stride->meta.revision) {
        return MS_ECOMPACTED;
    }
    *out = (struct ms_kv_reader){
        .meta = stride_meta, .get = stride_get, .walk = stride_walk, .ctx = stride};
    return MS_OK;
}
