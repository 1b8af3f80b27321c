/*
 * Decompresses gzip data with zlib into a growing, size-limited buffer.
 */
#include "apid/v3/codec/gzip.h"

#include <stdlib.h>

#define ZLIB_CONST
#include <zlib.h>

#include "common/base/err.h"

/* Use the largest window. Adding 16 makes zlib accept only the gzip format. */
#define WINDOW_BITS (15 + 16)

/* Typical compression ratio, used to size the initial output buffer. */
#define USUAL_RATIO  4
#define CAPACITY_MIN 256

struct output {
    uint8_t *data; /* Owned output buffer. */
    size_t used;
    size_t capacity;
    /*
     * Maximum capacity of the output buffer. It is one byte above the output limit, so that excess
     * output can be detected.
     */
    size_t max;
};

static int grow(struct output *output, size_t wanted)
{
    const size_t capacity = wanted < output->max ? wanted : output->max;
    uint8_t *data;

    if (output->used == output->max) {
        return MS_EFULL;
    }
    data = realloc(output->data, capacity);
    if (data == NULL) {
        return MS_ENOMEM;
    }
    output->data = data;
    output->capacity = capacity;
    return MS_OK;
}

/*
 * Decompresses until the output buffer is full or the current gzip member ends. A "member" is one
 * of the separately compressed parts of a gzip file. Sets *is_complete at the end of the last
 * member.
 */
static int inflate_some(z_stream *stream, struct output *output, bool *is_complete)
{
    int rc;

    stream->next_out = output->data + output->used;
    stream->avail_out = (uInt)(output->capacity - output->used);
    rc = inflate(stream, Z_NO_FLUSH);
    output->used = output->capacity - stream->avail_out;
    if (rc == Z_STREAM_END) {
        *is_complete = stream->avail_in == 0;
        return *is_complete || inflateReset(stream) == Z_OK ? MS_OK : MS_ECORRUPT;
    }
    if (rc == Z_MEM_ERROR) {
        return MS_ENOMEM;
    }
    /*
     * Before the end of the stream, inflate() should stop only because the output buffer is full.
     * Otherwise the input is truncated or corrupt.
     */
    return rc == Z_OK && stream->avail_out == 0 ? MS_OK : MS_ECORRUPT;
}

static int inflate_all(z_stream *stream, struct output *output, size_t expected_bytes)
{
    bool is_complete = false;

    MS_TRY(grow(output, expected_bytes));
    while (!is_complete) {
        if (output->used == output->capacity) {
            MS_TRY(grow(output, output->capacity * 2));
        }
        MS_TRY(inflate_some(stream, output, &is_complete));
    }
    return output->used < output->max ? MS_OK : MS_EFULL;
}

int v3_gunzip(struct ms_bytes compressed, size_t max_bytes, uint8_t **out, size_t *out_bytes)
{
    z_stream stream = {.next_in = compressed.data, .avail_in = (uInt)compressed.len_bytes};
    struct output output = {.max = max_bytes + 1};
    int rc;

    if (inflateInit2(&stream, WINDOW_BITS) != Z_OK) {
        return MS_ENOMEM;
    }
    rc = inflate_all(&stream, &output, compressed.len_bytes * USUAL_RATIO + CAPACITY_MIN);
    (void)inflateEnd(&stream);
    if (rc != MS_OK) {
        free(output.data);
        return rc;
    }
    *out = output.data;
    *out_bytes = output.used;
    return MS_OK;
}
