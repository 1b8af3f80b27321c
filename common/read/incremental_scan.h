/*
 * Incremental scan: splits a large read into steps of bounded cost, all at the same revision.
 *
 * The scan wraps another ms_kv_reader. Each step has a budget of bytes, and every byte scanned
 * counts, even if it is not part of the result. When the budget is used up, get() and walk() return
 * MS_EAGAIN. The caller repeats the same call in the next step, and the call resumes where it
 * stopped. No storage engine resources are held between steps.
 */
#ifndef METASTORE_COMMON_READ_INCREMENTAL_SCAN_H
#define METASTORE_COMMON_READ_INCREMENTAL_SCAN_H

#include "common/kv/command.h"
#include "common/read/kv_reader.h"

/*
 * Overhead per visited key. A scan measures its work in bytes, and adds this amount for each key.
 */
#define MS_KEY_COST_BYTES 64

struct ms_incremental_scan {
    struct ms_kv_reader inner; /* the underlying reader that the current step of the scan uses */
    /* the store's metadata, as read when the scan's current step began */
    struct ms_store_meta meta;
    size_t allowed_bytes;
    /*
     * bytes scanned in the current step of the scan; can exceed the step's limit by the cost of one
     * key
     */
    size_t cost_bytes;
    uint64_t revision; /* revision at which all steps of the scan read; 0 before the first step */
    uint64_t keys;     /* number of live keys at `revision` */
    /*
     * Length of `last`, or 0 if walk() is not paused. `last` is the key at which walk() paused when
     * it reached the byte limit.
     */
    size_t last_bytes;
    uint8_t last[MS_KEY_BYTES_MAX];
};

/* Resets the scan, so that the next step starts a new read. */
void ms_incremental_scan_init(struct ms_incremental_scan *scan);

/*
 * Starts one step of the scan, with a budget of allowed_bytes. Sets *out to the reader to use for
 * that step. That reader wraps the reader `inner`, and holds pointers to `scan` and to the context
 * of `inner`.
 *
 * Data read through the reader's history() function counts toward the budget. However, history()
 * does not stop when the budget runs out, so its visitor callback must limit how much is read.
 *
 * Returns MS_ECOMPACTED if `inner` can no longer read at the revision of the first step. Other
 * errors come from `inner`.
 */
int ms_incremental_scan_begin(struct ms_incremental_scan *scan, const struct ms_kv_reader *inner,
                              size_t allowed_bytes, struct ms_kv_reader *out);

#endif
