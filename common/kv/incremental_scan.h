/*
 * stride: a source that is read a bounded piece at a time, all pieces as of one revision.
 *
 * It stands in front of another source and adds up what is looked at, whether or not that ends up
 * in an answer. When the allowance is used up, get and walk say MS_EAGAIN; the same call, made in
 * the next piece, goes on where that one stopped. Nothing of the source is held in between.
 */
#ifndef METASTORE_COMMON_KV_INCREMENTAL_SCAN_H
#define METASTORE_COMMON_KV_INCREMENTAL_SCAN_H

#include "common/kv/command.h"
#include "common/kv/kv_reader.h"

/* Looking at one more key costs about as much as this many bytes of a value. */
#define MS_KEY_COST_BYTES 64

struct ms_incremental_scan {
    struct ms_kv_reader inner;    /* of the piece at hand */
    struct ms_store_meta meta; /* likewise */
    size_t allowed_bytes;
    size_t cost_bytes; /* of the piece so far; it may pass the allowance by one key */
    uint64_t revision; /* that all pieces are of; 0: there was none yet */
    size_t last_bytes; /* of the key at which a walk has stopped; 0: none has */
    uint8_t last[MS_KEY_BYTES_MAX];
};

/* The next piece is the first one. */
void ms_incremental_scan_init(struct ms_incremental_scan *scan);

/*
 * Begins a piece, to be read from *out, which has no history and borrows stride and what inner
 * points to. MS_ECOMPACTED: inner no longer has the revision of the first piece. Or as inner says.
 */
int ms_incremental_scan_begin(struct ms_incremental_scan *scan, const struct ms_kv_reader *inner, size_t allowed_bytes,
                    struct ms_kv_reader *out);

#endif
