/*
 * snapshot_pack: zstd at a fast level, one frame a chunk.
 */
#include "storaged/snapshot/pack.h"

#include <assert.h>
#include <stdlib.h>
#include <zstd.h>

/*
 * Snapshots are written beside the node's real work, so the level is the one from which on more
 * processor time hardly makes them smaller.
 */
#define LEVEL 1

_Static_assert(SNAPSHOT_COMPRESS_BOUND >= ZSTD_COMPRESSBOUND(SNAPSHOT_CHUNK_BYTES), "room to pack");

struct snapshot_packer {
    ZSTD_CCtx *context;
};

struct snapshot_unpacker {
    ZSTD_DCtx *context;
};

static int no_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "snapshot: out of memory");
}

int snapshot_packer_create(struct snapshot_packer **out, struct ms_err *err)
{
    struct snapshot_packer *packer = calloc(1, sizeof(*packer));

    if (packer != NULL) {
        packer->context = ZSTD_createCCtx();
    }
    if (packer == NULL || packer->context == NULL) {
        free(packer);
        return no_memory(err);
    }
    *out = packer;
    return MS_OK;
}

void snapshot_packer_destroy(struct snapshot_packer *packer)
{
    if (packer != NULL) {
        (void)ZSTD_freeCCtx(packer->context);
        free(packer);
    }
}

int snapshot_pack(struct snapshot_packer *packer, const uint8_t *payload, size_t payload_bytes,
                  uint8_t *dst, size_t *compressed, struct ms_err *err)
{
    size_t done;

    assert(payload_bytes > 0 && payload_bytes <= SNAPSHOT_CHUNK_BYTES);
    done =
        ZSTD_compressCCtx(packer->context, dst, SNAPSHOT_COMPRESS_BOUND, payload, payload_bytes, LEVEL);
    if (ZSTD_isError(done)) {
        return no_memory(err); /* there is room for the worst case: nothing else can fail */
    }
    *compressed = done;
    return MS_OK;
}

int snapshot_unpacker_create(struct snapshot_unpacker **out, struct ms_err *err)
{
    struct snapshot_unpacker *unpacker = calloc(1, sizeof(*unpacker));

    if (unpacker != NULL) {
        unpacker->context = ZSTD_createDCtx();
    }
    if (unpacker == NULL || unpacker->context == NULL) {
        free(unpacker);
        return no_memory(err);
    }
    *out = unpacker;
    return MS_OK;
}

void snapshot_unpacker_destroy(struct snapshot_unpacker *unpacker)
{
    if (unpacker != NULL) {
        (void)ZSTD_freeDCtx(unpacker->context);
        free(unpacker);
    }
}

int snapshot_unpack(struct snapshot_unpacker *unpacker, const uint8_t *compressed, size_t compressed_bytes,
                    uint8_t *dst, size_t *payload_bytes)
{
    /* One call for the whole: it writes to dst, whose size it keeps to, and to no window of its
     * own. */
    size_t done =
        ZSTD_decompressDCtx(unpacker->context, dst, SNAPSHOT_CHUNK_BYTES, compressed, compressed_bytes);

    if (ZSTD_isError(done) || done == 0) {
        return MS_ECORRUPT;
    }
    *payload_bytes = done;
    return MS_OK;
}
