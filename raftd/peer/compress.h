/*
 * Compresses and decompresses the parts of a stream of messages, with zstd.
 *
 * Each part is compressed on its own. Its size is limited, which bounds both the memory for
 * decompression and the time for which one call blocks the event loop.
 */
#ifndef METASTORE_RAFTD_PEER_COMPRESS_H
#define METASTORE_RAFTD_PEER_COMPRESS_H

#include <stddef.h>
#include <stdint.h>
#include <zstd.h>

/* Maximum size of a part before compression. The size is part of the peer wire protocol. */
#define PEER_PART_BYTES_MAX (128u * 1024u)

/* State that all connections share. A zeroed struct is ready for use. */
struct peer_compressor {
    ZSTD_CCtx *compression; /* Both contexts are created when they are first needed. */
    ZSTD_DCtx *decompression;
    uint8_t compressed[PEER_PART_BYTES_MAX];
    uint8_t decompressed[PEER_PART_BYTES_MAX];
};

/* The recent results on one connection. A zeroed struct is ready for use. */
struct peer_compress_history {
    unsigned failures;   /* Consecutive parts that were incompressible, up to a limit. */
    unsigned skip_count; /* Number of upcoming parts to send uncompressed. */
    /* Sizes of the recent parts, before and after compression. Older parts count less. */
    uint64_t input_bytes, output_bytes;
};

/* Frees the contexts. */
void peer_compressor_fini(struct peer_compressor *compressor);

/*
 * Compresses a part into compressor->compressed, and returns its new size. Returns 0 if the part
 * should be sent as it is, because it is small or incompressible, or because memory ran out.
 */
size_t peer_compress(struct peer_compressor *compressor, struct peer_compress_history *history,
                     const uint8_t *part, size_t len_bytes);

/*
 * Decompresses a part into compressor->decompressed, and stores its size. Returns MS_ENOMEM, or
 * MS_EPROTO if the data is malformed or expands beyond PEER_PART_BYTES_MAX.
 */
int peer_decompress(struct peer_compressor *compressor, const uint8_t *data, size_t len_bytes,
                    size_t *part_bytes);

/* Estimates how many bytes before compression result in output_bytes after compression. */
uint64_t peer_compress_input_for(const struct peer_compress_history *history,
                                 uint64_t output_bytes);

#endif
