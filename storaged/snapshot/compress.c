/*
 * Compresses each snapshot chunk into a single zstd frame.
 */
#include "storaged/snapshot/compress.h"

#include <assert.h>
#include <stdlib.h>
#include <zstd.h>

/*
 * The zstd compression level. Snapshots compete with client requests for CPU time, and higher
 * levels cost more CPU but barely reduce the size.
 */
#define LEVEL 1

/*
 * Base64 of compressed or encrypted data has no repetitions, and entropy coding spends most of a
 * snapshot's time to save a quarter of it. After a chunk has kept more than POOR_PERCENT of its
 * size, up to FAST_CHUNKS therefore get FAST_LEVEL, which only looks for repetitions. A chunk in
 * which it finds enough of them to get below FAST_PERCENT is compressed again with LEVEL.
 */
#define POOR_PERCENT 70
#define FAST_PERCENT 90
#define FAST_CHUNKS  15
#define FAST_LEVEL   (-1)

static_assert(SNAPSHOT_COMPRESS_BOUND >= ZSTD_COMPRESSBOUND(SNAPSHOT_CHUNK_BYTES),
              "SNAPSHOT_COMPRESS_BOUND must cover zstd's worst case");

struct snapshot_compressor {
    ZSTD_CCtx *context;
    unsigned fast_chunks; /* The number of chunks that may still get FAST_LEVEL. */
};

struct snapshot_decompressor {
    ZSTD_DCtx *context;
};

static int no_memory(struct ms_err *err)
{
    return ms_err_set(err, MS_ENOMEM, 0, "out of memory for snapshot compression");
}

int snapshot_compressor_create(struct snapshot_compressor **out, struct ms_err *err)
{
    struct snapshot_compressor *compressor = calloc(1, sizeof(*compressor));

    if (compressor != NULL) {
        compressor->context = ZSTD_createCCtx();
    }
    if (compressor == NULL || compressor->context == NULL) {
        free(compressor);
        return no_memory(err);
    }
    *out = compressor;
    return MS_OK;
}

void snapshot_compressor_destroy(struct snapshot_compressor *compressor)
{
    if (compressor != NULL) {
        (void)ZSTD_freeCCtx(compressor->context);
        free(compressor);
    }
}

int snapshot_compress(struct snapshot_compressor *compressor, const uint8_t *payload,
                      size_t payload_bytes, uint8_t *dst, size_t *compressed, struct ms_err *err)
{
    size_t done = 0;

    assert(payload_bytes > 0 && payload_bytes <= SNAPSHOT_CHUNK_BYTES);
    if (compressor->fast_chunks > 0) {
        compressor->fast_chunks--;
        done = ZSTD_compressCCtx(compressor->context, dst, SNAPSHOT_COMPRESS_BOUND, payload,
                                 payload_bytes, FAST_LEVEL);
    }
    if (done <= payload_bytes * FAST_PERCENT / 100) {
        done = ZSTD_compressCCtx(compressor->context, dst, SNAPSHOT_COMPRESS_BOUND, payload,
                                 payload_bytes, LEVEL);
        compressor->fast_chunks = done > payload_bytes * POOR_PERCENT / 100 ? FAST_CHUNKS : 0;
    }
    if (ZSTD_isError(done)) {
        /*
         * dst is large enough for any compressed output, so zstd can only have failed to allocate
         * memory.
         */
        return no_memory(err);
    }
    *compressed = done;
    return MS_OK;
}

int snapshot_decompressor_create(struct snapshot_decompressor **out, struct ms_err *err)
{
    struct snapshot_decompressor *decompressor = calloc(1, sizeof(*decompressor));

    if (decompressor != NULL) {
        decompressor->context = ZSTD_createDCtx();
    }
    if (decompressor == NULL || decompressor->context == NULL) {
        free(decompressor);
        return no_memory(err);
    }
    *out = decompressor;
    return MS_OK;
}

void snapshot_decompressor_destroy(struct snapshot_decompressor *decompressor)
{
    if (decompressor != NULL) {
        (void)ZSTD_freeDCtx(decompressor->context);
        free(decompressor);
    }
}

int snapshot_decompress(struct snapshot_decompressor *decompressor, const uint8_t *compressed,
                        size_t compressed_bytes, uint8_t *dst, size_t *payload_bytes)
{
    /*
     * ZSTD_decompressDCtx() is safe for untrusted input. It never writes past the end of dst and
     * allocates no window buffer.
     */
    size_t done = ZSTD_decompressDCtx(decompressor->context, dst, SNAPSHOT_CHUNK_BYTES, compressed,
                                      compressed_bytes);

    if (ZSTD_isError(done) || done == 0) {
        return MS_ECORRUPT;
    }
    *payload_bytes = done;
    return MS_OK;
}
