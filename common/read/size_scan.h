/*
 * Reads the sizes of the keys with a prefix, and of their history, one bounded page at a time.
 *
 * The scan reads the history first, and then the live keys. Each page reads the current revision,
 * so the scan holds back no compaction. A size is the length of a key plus that of its value. The
 * history of a key consists of its overwritten and deleted versions, and its tombstones.
 *
 * A page never leaves the node. It holds the items, each a header and a key, and then the cursor.
 */
#ifndef METASTORE_COMMON_READ_SIZE_SCAN_H
#define METASTORE_COMMON_READ_SIZE_SCAN_H

#include "common/kv/command.h"
#include "common/kv/result.h"
#include "common/read/kv_reader.h"
#include "common/read/usage.h"

enum ms_size_phase {
    MS_SIZE_HISTORY,
    MS_SIZE_FIRST_KEYS,
    MS_SIZE_MORE_KEYS,
    MS_SIZE_DONE,
};

/* Where the next page starts. */
struct ms_size_cursor {
    uint64_t revision; /* The store's revision at the first page, where the history ends. */
    struct ms_history_pos next;
    uint32_t phase; /* enum ms_size_phase */
    uint32_t prefix_bytes;
    uint64_t key_bytes;
    uint8_t key[MS_KEY_BYTES_MAX]; /* The prefix, and later the last key that was read. */
};

/* Starts a scan. The prefix must not be longer than a key. */
void ms_size_scan_begin(struct ms_size_cursor *cursor, struct ms_bytes prefix);

/*
 * Replaces the content of `page` with the page at *cursor, which is untrusted. Returns MS_EPROTO
 * for an invalid cursor, MS_ENOMEM, or an error of the reader.
 */
int ms_size_scan_read(const struct ms_kv_reader *reader, struct ms_size_cursor *cursor,
                      struct ms_result_writer *page);

/* Adds a page to `usage`, and sets *cursor to the next. Returns MS_ECORRUPT if it is malformed. */
int ms_size_scan_add(struct ms_usage *usage, const uint8_t *page, size_t page_bytes,
                     struct ms_size_cursor *cursor);

#endif
