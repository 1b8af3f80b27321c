/*
 * rocks_tail: torn ends of the library's own files: its log, and the list of its tables (MANIFEST).
 *
 * A power cut during a write leaves any of its sectors. The library cuts a file that ends too soon,
 * but takes one whose last record is there with a hole in it for damaged, and does not open the
 * database. It cannot know what its user was told: whatever is wrong in what was written last was
 * never acknowledged.
 */
#ifndef METASTORE_STORAGED_ROCKS_TORN_WRITE_REPAIR_H
#define METASTORE_STORAGED_ROCKS_TORN_WRITE_REPAIR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/* What the interrupted sync may have been for. */
enum rocks_torn_write_rule {
    /* One write: if another one begins behind what is wrong, that is damage. */
    ROCKS_TORN_WRITE_SINGLE,
    /*
     * Several writes: all from what is wrong on is cut. For an owner that notices an older state.
     */
    ROCKS_TORN_WRITE_MULTIPLE,
};

/* More than this is never cut by the second rule. */
#define ROCKS_TORN_WRITE_BYTES_MAX (64u << 10)

/*
 * Looks through the bytes of such a file: true if they end in what is torn by the rule, *at is
 * where that begins. False when all is well, or damaged, or no file that this version writes.
 */
bool rocks_torn_write_find(const uint8_t *data, size_t len_bytes, enum rocks_torn_write_rule rule, size_t *at);

/*
 * Cuts torn ends off the newest log (by the first rule) and the current MANIFEST (by rule) of a
 * database that nobody has open, durably. *cut says whether there were any. MS_EIO, MS_ENOSPC,
 * MS_ENOMEM.
 */
int rocks_torn_write_repair(const char *directory, enum rocks_torn_write_rule rule, bool *repaired, struct ms_err *err);

/* Whether rocks_tail_cut would find any; changes nothing. MS_EIO, MS_ENOMEM. */
int rocks_torn_write_detect(const char *directory, enum rocks_torn_write_rule rule, bool *torn,
                    struct ms_err *err);

#endif
