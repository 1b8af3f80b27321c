#include "raftd/peer/compress.h"

#include <assert.h>
#include <string.h>

#include "common/base/err.h"

#define LEVEL 1

/* Compressing a part that fits into one packet would not make it arrive sooner. */
#define PART_BYTES_MIN 1400u

/*
 * Limit on the backoff for incompressible data. After n incompressible parts in a row, the next
 * 2^(n-1) - 1 parts are sent without trying to compress them. n stops growing at this value.
 */
#define FAILURES_MAX 5u

void peer_compressor_fini(struct peer_compressor *compressor)
{
    (void)ZSTD_freeCCtx(compressor->compression);
    (void)ZSTD_freeDCtx(compressor->decompression);
    compressor->compression = NULL;
    compressor->decompression = NULL;
}

static size_t try_compress(struct peer_compressor *compressor,
                           struct peer_compress_history *history, const uint8_t *part,
                           size_t len_bytes)
{
    size_t result;

    if (len_bytes < PART_BYTES_MIN) {
        return 0;
    }
    if (history->skip_count > 0) {
        history->skip_count--;
        return 0;
    }
    if (compressor->compression == NULL) {
        compressor->compression = ZSTD_createCCtx();
    }
    if (compressor->compression == NULL) {
        return 0;
    }
    /*
     * Compression must save at least an eighth of the size. The output size is limited to 7/8 of
     * the input, so the call fails if it saves less.
     */
    result = ZSTD_compressCCtx(compressor->compression, compressor->compressed,
                               len_bytes - len_bytes / 8, part, len_bytes, LEVEL);
    if (ZSTD_isError(result) != 0) {
        history->skip_count = (1u << history->failures) - 1;
        history->failures += history->failures + 1 < FAILURES_MAX ? 1 : 0;
        return 0;
    }
    history->failures = 0;
    return result;
}

size_t peer_compress(struct peer_compressor *compressor, struct peer_compress_history *history,
                     const uint8_t *part, size_t len_bytes)
{
    size_t compressed_bytes;

    assert(len_bytes <= PEER_PART_BYTES_MAX);
    compressed_bytes = try_compress(compressor, history, part, len_bytes);
    history->input_bytes = history->input_bytes * 7 / 8 + len_bytes;
    history->output_bytes =
        history->output_bytes * 7 / 8 + (compressed_bytes != 0 ? compressed_bytes : len_bytes);
    return compressed_bytes;
}

int peer_decompress(struct peer_compressor *compressor, const uint8_t *data, size_t len_bytes,
                    size_t *part_bytes)
{
    /*
     * Require the magic number of the current zstd format. The library would also decode obsolete
     * formats, which a peer never sends.
     */
    static const uint8_t magic[] = {0x28, 0xb5, 0x2f, 0xfd};
    size_t result;

    if (len_bytes < sizeof(magic) || memcmp(data, magic, sizeof(magic)) != 0 ||
        ZSTD_findFrameCompressedSize(data, len_bytes) != len_bytes) {
        return MS_EPROTO;
    }
    if (compressor->decompression == NULL) {
        compressor->decompression = ZSTD_createDCtx();
    }
    if (compressor->decompression == NULL) {
        return MS_ENOMEM;
    }
    result = ZSTD_decompressDCtx(compressor->decompression, compressor->decompressed,
                                 sizeof(compressor->decompressed), data, len_bytes);
    if (ZSTD_isError(result) != 0) {
        return MS_EPROTO;
    }
    *part_bytes = result;
    return MS_OK;
}

uint64_t peer_compress_input_for(const struct peer_compress_history *history, uint64_t output_bytes)
{
    return history->output_bytes == 0 ? output_bytes
                                      : output_bytes * history->input_bytes / history->output_bytes;
}
