/*
 * Fuzzes the readers of a corrupt log: the log mark, and the salvage of either log store. The input
 * gets valid checksums, so that it reaches the parsers behind them. A salvaged log must never end
 * before its base, or call more entries committed than it has.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/base/le.h"
#include "storaged/log/mark.h"
#include "storaged/log/rocks/log.h"
#include "storaged/log/wal/format.h"
#include "storaged/log/wal/wal.h"

#define FILE_BYTES (8 * WAL_BLOCK_BYTES)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static void salvage(log_salvage_reader *read, const char *name, const uint8_t *file, size_t bytes)
{
    char dir[] = "/tmp/ms-salvage-fuzz-XXXXXX";
    char path[128];
    const struct log_salvage_source source = {.read = read, .directory = dir};
    const struct log_salvage_options options = {
        .sources = &source, .source_count = 1, .base = {.term = 1, .index = 1}};
    struct log_salvage_result result;
    struct ms_err err;
    int fd;
    int rc;

    require(mkdtemp(dir) != NULL);
    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    require(fd >= 0 && write(fd, file, bytes) == (ssize_t)bytes && close(fd) == 0);
    rc = log_salvage_run(&options, &result, &err);
    require(unlink(path) == 0 && rmdir(dir) == 0);
    require(rc != MS_OK || (result.end.index >= options.base.index &&
                            result.hard_state.commit <= result.end.index));
}

/* Splits the input into batches. The first byte of each gives its size, and may make it invalid. */
static void fuzz_wal(const uint8_t *data, size_t size)
{
    const struct wal_header header = {.sequence = 1, .salt = 42, .size_bytes = FILE_BYTES};
    static uint8_t file[FILE_BYTES];
    char name[WAL_NAME_BYTES];
    size_t at = WAL_BLOCK_BYTES;

    memset(file, 0, sizeof(file));
    wal_header_encode(&header, file);
    for (uint64_t number = 1; size > 8 && at < FILE_BYTES; number++) {
        const size_t payload = MIN(8u + data[0] / 2u * 8u, (size - 1) / 8 * 8);
        uint8_t *batch = file + at;

        memcpy(batch + WAL_BATCH_HEADER_BYTES, data + 1, payload);
        at += wal_batch_finish(batch, payload, &header, number);
        batch[WAL_BATCH_HEADER_BYTES] ^= data[0] & 1;
        data += 1 + payload;
        size -= 1 + payload;
    }
    wal_segment_name(header.sequence, name);
    salvage(wal_salvage_read, name, file, sizeof(file));
}

#if MS_ROCKSDB
/* Makes the input one record of RocksDB's write-ahead log
 * (storaged/librocksdb/torn_write_repair.c). */
static void fuzz_rocks(const uint8_t *data, size_t size)
{
    static uint8_t file[FILE_BYTES];
    const size_t bytes = MIN(size, sizeof(file) - 7);
    uint32_t crc = UINT32_MAX;

    file[4] = (uint8_t)bytes;
    file[5] = (uint8_t)(bytes >> 8);
    file[6] = 1;
    memcpy(file + 7, data, bytes);
    for (size_t i = 6; i < 7 + bytes; i++) {
        crc ^= file[i];
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? UINT32_C(0x82f63b78) : 0);
        }
    }
    ms_le_put_u32(file, ((~crc >> 15) | (~crc << 17)) + UINT32_C(0xa282ead8));
    salvage(rocks_log_salvage_read, "000001.log", file, 7 + bytes);
    salvage(rocks_log_salvage_read, "000001.log", data, size);
}
#endif

static void fuzz_mark(const uint8_t *data, size_t size)
{
    uint8_t slot[LOG_MARK_RECORD_BYTES] = "MSLOGMK1";
    const size_t checksum_at = sizeof(slot) - 8;
    struct log_mark_record record;

    memcpy(slot + 8, data, MIN(size, checksum_at - 8));
    ms_le_put_u64(slot + checksum_at, XXH3_64bits(slot, checksum_at));
    require(log_mark_decode(slot, &record));
    slot[size % sizeof(slot)] ^= 1;
    require(!log_mark_decode(slot, &record));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    fuzz_mark(data, size);
    fuzz_wal(data, size);
#if MS_ROCKSDB
    fuzz_rocks(data, size);
#endif
    return 0;
}
