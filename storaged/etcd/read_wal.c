/*
 * Reads etcd's WAL, which consists of the files SEQUENCE-INDEX.wal.
 *
 * A file is a sequence of frames, followed by zeros. A frame starts with a little-endian integer of
 * 8 bytes. Its low 56 bits are the length of a Record message, which follows. If its top bit is
 * set, bits 56 to 58 hold the number of padding bytes after the message. Each record has the
 * CRC-32C of its data and of the data of all earlier records.
 */
#include "storaged/etcd/read_wal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/wire.h"
#include "common/os/file.h"
#include "storaged/etcd/bolt_reader.h"

#define FRAME_HEADER_BYTES 8
#define FRAME_LENGTH_BYTES 7
#define SECTOR_BYTES       512
#define CRC32C_POLYNOMIAL  UINT32_C(0x82f63b78)

/*
 * Path prefix of user keys in the requests of etcd's v2 API. Requests for other paths update the
 * cluster membership.
 */
#define V2_KEY_PREFIX "/1/"

enum record_type {
    RECORD_METADATA = 1,
    RECORD_ENTRY = 2,
    RECORD_HARD_STATE = 3,
    RECORD_CRC = 4,
    RECORD_SNAPSHOT = 5,
};

/* Field numbers of the messages in the WAL. */
enum {
    RECORD_TYPE = 1,
    RECORD_CHECKSUM = 2,
    RECORD_DATA = 3
};
enum {
    METADATA_MEMBER_ID = 1,
    METADATA_CLUSTER_ID = 2,
    HARD_STATE_COMMIT = 3,
    SNAPSHOT_INDEX = 1
};
enum {
    ENTRY_TYPE = 1,
    ENTRY_INDEX = 3,
    ENTRY_DATA = 4
};
enum {
    REQUEST_PUT = 4,
    REQUEST_HEADER = 100,
    HEADER_USER = 2
};
enum {
    PUT_LEASE = 3,
    PUT_IGNORE_VALUE = 5,
    PUT_IGNORE_LEASE = 6
};
enum {
    V2_METHOD = 2,
    V2_PATH = 3
};

/* What a log entry does to the keys, leases, users and roles. */
enum effect {
    EFFECT_NONE,
    EFFECT_POSSIBLE,
    EFFECT_CERTAIN
};

struct wal_scan {
    const struct etcd_wal_database *database;
    const struct etcd_read_events *events;
    struct etcd_wal_report report;
    uint32_t crc_table[UINT8_MAX + 1];
    uint32_t crc;
    uint8_t *buffer;
    size_t capacity;
    bool was_closed; /* true if etcd closed the WAL in a graceful shutdown */
    raft_index commit;
    raft_index last_index;
    raft_index snapshot_index; /* last entry that a snapshot has replaced */
    /*
     * The next three fields describe the WAL entries after the database's consistent index. Each
     * field is 0 if there is no matching entry.
     */
    raft_index first_possible; /* first entry that may change keys, leases, users or roles */
    raft_index last_possible;  /* no later entry changes keys, leases, users or roles */
    raft_index first_certain;  /* first entry that certainly changes keys, leases, users or roles */
};

/* ---- entries ---- */

/*
 * Returns true if this field of etcd's InternalRaftRequest is a request that cannot change the
 * keys, leases, users or roles.
 */
static bool is_harmless(uint64_t field)
{
    static const uint16_t harmless[] = {
        1,    100,                    /* the ID and the header */
        3,    7,    10,   11,         /* range, compaction, alarm and lease checkpoint */
        1012, 1013, 1102, 1106, 1107, /* login, and reads of the auth status, users and roles */
        1202,                         /* read of one role */
        1300, 1301, 1302, 9900,       /* cluster version, member attributes and downgrades */
    };

    for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++) {
        if (harmless[i] == field) {
            return true;
        }
    }
    return false;
}

static bool put_cannot_fail(const struct etcd_wal_database *database, struct ms_bytes request,
                            struct ms_bytes header)
{
    struct v3_proto_field put[PUT_IGNORE_LEASE + 1];
    struct v3_proto_field user[HEADER_USER + 1];

    return v3_proto_read_fields(request, put, PUT_IGNORE_LEASE + 1) &&
           v3_proto_read_fields(header, user, HEADER_USER + 1) && put[PUT_LEASE].integer == 0 &&
           put[PUT_IGNORE_VALUE].integer == 0 && put[PUT_IGNORE_LEASE].integer == 0 &&
           !database->has_alarms &&
           (!database->has_auth || ms_bytes_equal_text(user[HEADER_USER].bytes, "root"));
}

static bool is_v2_write(struct ms_bytes request)
{
    struct v3_proto_field fields[V2_PATH + 1] = {{0}};
    const struct ms_bytes *method = &fields[V2_METHOD].bytes;
    const struct ms_bytes *path = &fields[V2_PATH].bytes;

    return v3_proto_read_fields(request, fields, V2_PATH + 1) &&
           (ms_bytes_equal_text(*method, "PUT") || ms_bytes_equal_text(*method, "POST")) &&
           path->len_bytes > strlen(V2_KEY_PREFIX) &&
           memcmp(path->data, V2_KEY_PREFIX, strlen(V2_KEY_PREFIX)) == 0;
}

/*
 * Determines whether the request in a normal log entry changes keys, leases, users or roles. A
 * request without a header belongs to the v2 API.
 */
static enum effect examine_request(struct wal_scan *scan, struct ms_bytes request)
{
    struct ms_bytes rest = request;
    struct v3_proto_field header = {.number = 0};
    struct v3_proto_field write = {.number = 0};
    struct v3_proto_field field;

    while (v3_proto_next_field(&rest, &field)) {
        if (field.number == REQUEST_HEADER) {
            header = field;
        } else if (!is_harmless(field.number)) {
            write = field;
        }
    }
    if (header.number == 0) {
        scan->report.has_v2_writes = scan->report.has_v2_writes || is_v2_write(request);
        return EFFECT_NONE;
    }
    if (write.number == REQUEST_PUT && put_cannot_fail(scan->database, write.bytes, header.bytes)) {
        return EFFECT_CERTAIN;
    }
    return write.number != 0 ? EFFECT_POSSIBLE : EFFECT_NONE;
}

/* Forgets the entries from `index` on, because a later leader has replaced them. */
static void truncate_log(struct wal_scan *scan, raft_index index)
{
    if (scan->first_certain >= index) {
        scan->first_certain = 0;
    }
    if (scan->first_possible >= index) {
        scan->first_possible = 0;
    }
    scan->last_possible = scan->first_possible == 0 ? 0 : MIN(scan->last_possible, index - 1);
}

static void add_entry(struct wal_scan *scan, const struct v3_proto_field *fields)
{
    const raft_index index = fields[ENTRY_INDEX].integer;
    const enum effect effect = fields[ENTRY_TYPE].integer == 0
                                   ? examine_request(scan, fields[ENTRY_DATA].bytes)
                                   : EFFECT_NONE;

    if (index > scan->last_index + 1) {
        /* The entries before this one were purged, or arrived as a snapshot. */
        scan->snapshot_index = MAX(scan->snapshot_index, index - 1);
    }
    truncate_log(scan, index);
    scan->last_index = index;
    if (index <= scan->database->consistent_index || effect == EFFECT_NONE) {
        return;
    }
    scan->last_possible = index;
    if (scan->first_possible == 0) {
        scan->first_possible = index;
    }
    if (scan->first_certain == 0 && effect == EFFECT_CERTAIN) {
        scan->first_certain = index;
    }
}

/*
 * Returns the index of a log entry that may be missing from etcd's database, or 0 if no write is
 * missing.
 */
static raft_index find_missing(const struct wal_scan *scan)
{
    if (scan->snapshot_index > scan->database->consistent_index) {
        return scan->database->consistent_index + 1;
    }
    /*
     * etcd 3.4 applies some entries without advancing the consistent index, so an entry beyond that
     * index is not necessarily missing. After a graceful shutdown, the database should have all
     * committed entries. In that case, count an entry as missing only if applying it would
     * certainly have advanced the index.
     */
    if (!scan->database->records_every_index && scan->was_closed &&
        scan->last_possible <= scan->commit) {
        return scan->first_certain;
    }
    return scan->first_possible;
}

/* ---- records ---- */

static void init_crc_table(struct wal_scan *scan)
{
    for (uint32_t i = 0; i <= UINT8_MAX; i++) {
        uint32_t crc = i;

        for (int bit = 0; bit < CHAR_BIT; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? CRC32C_POLYNOMIAL : 0);
        }
        scan->crc_table[i] = crc;
    }
}

static uint32_t extend_crc(const struct wal_scan *scan, struct ms_bytes data)
{
    uint32_t crc = ~scan->crc;

    for (size_t i = 0; i < data.len_bytes; i++) {
        crc = scan->crc_table[(crc ^ data.data[i]) & UINT8_MAX] ^ (crc >> CHAR_BIT);
    }
    return ~crc;
}

/* Processes one record. Returns false if it is invalid. */
static bool add_record(struct wal_scan *scan, struct ms_bytes message)
{
    struct v3_proto_field record[RECORD_DATA + 1];
    struct v3_proto_field fields[ENTRY_DATA + 1];

    if (!v3_proto_read_fields(message, record, RECORD_DATA + 1)) {
        return false;
    }
    /* Each file starts with a record that repeats the checksum of the files before it. */
    if (record[RECORD_TYPE].integer == RECORD_CRC && scan->crc == 0) {
        scan->crc = (uint32_t)record[RECORD_CHECKSUM].integer;
    }
    if (extend_crc(scan, record[RECORD_DATA].bytes) != record[RECORD_CHECKSUM].integer ||
        !v3_proto_read_fields(record[RECORD_DATA].bytes, fields, ENTRY_DATA + 1)) {
        return false;
    }
    scan->crc = (uint32_t)record[RECORD_CHECKSUM].integer;
    switch (record[RECORD_TYPE].integer) {
    case RECORD_METADATA:
        scan->report.cluster_id = fields[METADATA_CLUSTER_ID].integer;
        scan->report.member_id = fields[METADATA_MEMBER_ID].integer;
        return true;
    case RECORD_ENTRY:
        add_entry(scan, fields);
        return true;
    case RECORD_HARD_STATE:
        scan->commit = fields[HARD_STATE_COMMIT].integer;
        return true;
    case RECORD_SNAPSHOT:
        scan->snapshot_index = MAX(scan->snapshot_index, fields[SNAPSHOT_INDEX].integer);
        return true;
    default:
        return record[RECORD_TYPE].integer == RECORD_CRC;
    }
}

/* ---- files ---- */

struct wal_file {
    char path[PATH_MAX];
    int fd;
    bool is_last;
    uint64_t size_bytes;
    uint64_t offset; /* start of the next frame */
};

/*
 * Returns true if a write is torn. As in etcd, this means that the write's bytes in at least one
 * sector are all zero.
 */
static bool is_torn(struct ms_bytes data, uint64_t offset)
{
    static const uint8_t zeros[SECTOR_BYTES];

    for (size_t at = 0; at < data.len_bytes;) {
        const size_t part = MIN(SECTOR_BYTES - (offset + at) % SECTOR_BYTES, data.len_bytes - at);

        if (memcmp(data.data + at, zeros, part) == 0) {
            return true;
        }
        at += part;
    }
    return false;
}

static int corrupt_frame(const struct wal_file *file, struct ms_err *err)
{
    return ms_err_set(err, MS_ECORRUPT, 0, "the WAL file %s is corrupt at byte %" PRIu64,
                      file->path, file->offset);
}

/* Processes the next frame. Sets *is_end instead if the file has no more complete frames. */
static int read_frame(struct wal_scan *scan, struct wal_file *file, bool *is_end,
                      struct ms_err *err)
{
    const uint64_t start = file->offset + FRAME_HEADER_BYTES;
    const bool may_be_torn = file->is_last && !scan->was_closed;
    uint8_t header[FRAME_HEADER_BYTES] = {0};
    struct ms_wire wire = ms_wire_reader(header, sizeof(header));
    uint8_t padding;
    uint64_t len_bytes;
    uint64_t padded_bytes;
    ssize_t got = ms_file_read_at(file->fd, header, sizeof(header), (off_t)file->offset);

    if (got < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot read %s", file->path);
    }
    len_bytes = ms_wire_le(&wire, 0, FRAME_LENGTH_BYTES);
    MS_WIRE_U8(&wire, &padding);
    padded_bytes = len_bytes + ((padding & 0x80) != 0 ? padding & 7 : 0);
    *is_end = true;
    if (len_bytes == 0) {
        return MS_OK;
    }
    if (len_bytes > BOLT_READER_ITEM_BYTES_MAX) {
        return corrupt_frame(file, err);
    }
    if (start + padded_bytes > file->size_bytes) {
        return may_be_torn ? MS_OK : corrupt_frame(file, err);
    }
    if (MS_ARRAY_RESERVE(&scan->buffer, &scan->capacity, padded_bytes) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    got = ms_file_read_at(file->fd, scan->buffer, padded_bytes, (off_t)start);
    if (got != (ssize_t)padded_bytes) {
        return ms_err_set(err, MS_EIO, got < 0 ? errno : 0, "cannot read %s", file->path);
    }
    if (!add_record(scan, (struct ms_bytes){scan->buffer, len_bytes})) {
        return may_be_torn && is_torn((struct ms_bytes){scan->buffer, padded_bytes}, start)
                   ? MS_OK
                   : corrupt_frame(file, err);
    }
    file->offset = start + padded_bytes;
    *is_end = false;
    return MS_OK;
}

static int read_file(struct wal_scan *scan, struct wal_file *file, struct ms_err *err)
{
    bool is_end = false;
    struct stat st;
    int rc;

    file->fd = ms_file_open(AT_FDCWD, file->path, O_RDONLY);
    if (file->fd < 0 || fstat(file->fd, &st) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot open %s", file->path);
        goto out;
    }
    file->size_bytes = (uint64_t)st.st_size;
    while (!is_end) {
        scan->events->progress(scan->events->ctx, "reading etcd's WAL", file->offset,
                               file->size_bytes);
        MS_TRY_GOTO(out, read_frame(scan, file, &is_end, err));
    }
    /*
     * A file without records is corrupt, because etcd gives a file its final name only after the
     * first records are durable.
     */
    rc = file->offset == 0 ? corrupt_frame(file, err) : MS_OK;
out:
    ms_file_close(file->fd);
    return rc;
}

static int is_wal_file(const struct dirent *entry)
{
    /* Use the first dot, to skip the entry with which a node marks etcd's log as stale. */
    const char *extension = strchr(entry->d_name, '.');

    return extension != NULL && strcmp(extension, ".wal") == 0;
}

/*
 * Returns true if etcd closed its WAL cleanly. While the WAL is open, etcd keeps a spare file named
 * 0.tmp or 1.tmp in the WAL directory.
 */
static bool was_closed(const char *dir)
{
    char path[PATH_MAX];

    for (int i = 0; i < 2; i++) {
        (void)snprintf(path, sizeof(path), "%s/%d.tmp", dir, i);
        if (access(path, F_OK) == 0) {
            return false;
        }
    }
    return true;
}

static int read_files(struct wal_scan *scan, const char *dir, struct ms_err *err)
{
    struct dirent **entries = NULL;
    const int count = scandir(dir, &entries, is_wal_file, alphasort);
    int rc = MS_OK;

    if (count < 0 && errno != ENOENT) {
        return ms_err_set(err, MS_EIO, errno, "cannot read directory %s", dir);
    }
    for (int i = 0; i < count; i++) {
        struct wal_file file = {.is_last = i == count - 1};

        (void)snprintf(file.path, sizeof(file.path), "%s/%s", dir, entries[i]->d_name);
        MS_TRY_GOTO(out, read_file(scan, &file, err));
    }
out:
    for (int i = 0; i < count; i++) {
        free(entries[i]);
    }
    free(entries);
    return count > 0 ? rc : ms_err_set(err, MS_ENOENT, 0, "there are no WAL files in %s", dir);
}

int etcd_wal_check(const char *dir, const struct etcd_wal_database *database,
                   const struct etcd_read_events *events, struct etcd_wal_report *out,
                   struct ms_err *err)
{
    struct wal_scan scan = {.database = database, .events = events, .was_closed = was_closed(dir)};
    int rc;

    init_crc_table(&scan);
    rc = read_files(&scan, dir, err);
    free(scan.buffer);
    MS_TRY(rc);
    if (find_missing(&scan) != 0) {
        return ms_err_set(
            err, MS_EUNAVAILABLE, 0,
            "the database may lack acknowledged writes, because it ends before entry "
            "%" PRIu64 " of the member's WAL; start etcd again, then either use a snapshot from "
            "`etcdctl snapshot save`, or stop etcd gracefully and use its data directory",
            find_missing(&scan));
    }
    *out = scan.report;
    return MS_OK;
}
