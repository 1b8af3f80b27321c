/*
 * Opens and verifies etcd's database, reads its metadata, and writes the converted snapshot.
 */
#include "storaged/etcd/reader.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>

#include <openssl/evp.h>

#include "common/base/be.h"
#include "common/base/decimal.h"
#include "common/kv/revision_jump.h"
#include "common/kv/standby.h"
#include "common/node/version.h"
#include "common/os/file.h"
#include "storaged/engine/version_record.h"
#include "storaged/etcd/bolt_reader.h"
#include "storaged/etcd/member_files.h"
#include "storaged/etcd/read_auth.h"
#include "storaged/etcd/read_keys.h"
#include "storaged/etcd/read_wal.h"
#include "storaged/etcd/schema.h"
#include "storaged/snapshot/verify.h"

/* The latest storage version of etcd that this reader knows. */
#define STORAGE_MAJOR 3
#define STORAGE_MINOR 7

/* The name of the source engine in the header of the converted snapshot. */
#define ENGINE_NAME "etcd"

#define CHUNK_BYTES 65536

struct reader {
    const struct etcd_read_options *options;
    struct etcd_member_files files;
    int fd;
    struct bolt_reader bolt;
    struct etcd_wal_database database;
    struct etcd_auth auth;
    struct etcd_keys *keys;
    struct ms_standby standby; /* zeroed unless the file is a snapshot of a standby */
    struct etcd_summary summary;
    struct engine_snapshot_info info;
};

bool etcd_reader_recognizes(const char *path)
{
    struct etcd_member_files files;
    bool is_bolt;
    int fd;

    if (!etcd_member_files_find(path, &files)) {
        return false;
    }
    if (files.is_dir) {
        return true;
    }
    fd = ms_file_open(AT_FDCWD, path, O_RDONLY);
    is_bolt = fd >= 0 && (files.snap_dir[0] != '\0' || bolt_reader_recognizes(fd));
    ms_file_close(fd);
    return is_bolt;
}

/* ---- the file ---- */

static int hash_file(const struct reader *reader, uint64_t size_bytes, EVP_MD_CTX *sum,
                     struct ms_err *err)
{
    const struct etcd_read_events *events = &reader->options->events;
    uint8_t chunk[CHUNK_BYTES];

    for (uint64_t at = 0; at < size_bytes; at += sizeof(chunk)) {
        const size_t wanted = MIN(sizeof(chunk), size_bytes - at);
        const ssize_t got = ms_file_read_at(reader->fd, chunk, wanted, (off_t)at);

        if (got != (ssize_t)wanted) {
            return ms_err_set(err, MS_EIO, got < 0 ? errno : 0, "cannot read at byte %" PRIu64, at);
        }
        if (EVP_DigestUpdate(sum, chunk, wanted) != 1) {
            return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        }
        events->progress(events->ctx, "verifying etcd's snapshot", at, size_bytes);
    }
    return MS_OK;
}

/* Checks the SHA-256 that follows the first size_bytes bytes of the file. */
static int verify_sha256(const struct reader *reader, uint64_t size_bytes, struct ms_err *err)
{
    uint8_t stored[ETCD_SNAPSHOT_SHA256_BYTES];
    uint8_t computed[EVP_MAX_MD_SIZE];
    EVP_MD_CTX *sum = EVP_MD_CTX_new();
    int rc;

    if (sum == NULL || EVP_DigestInit_ex(sum, EVP_sha256(), NULL) != 1) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "out of memory");
        goto out;
    }
    MS_TRY_GOTO(out, hash_file(reader, size_bytes, sum, err));
    if (EVP_DigestFinal_ex(sum, computed, NULL) != 1 ||
        ms_file_read_at(reader->fd, stored, sizeof(stored), (off_t)size_bytes) !=
            (ssize_t)sizeof(stored)) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot read the SHA-256 checksum");
        goto out;
    }
    if (memcmp(computed, stored, sizeof(stored)) != 0) {
        rc = ms_err_set(err, MS_ECORRUPT, 0, "SHA-256 checksum mismatch");
    }
out:
    EVP_MD_CTX_free(sum);
    return rc;
}

static int open_database(struct reader *reader, struct ms_err *err)
{
    uint64_t size_bytes;
    struct stat st;

    reader->fd = ms_file_open(AT_FDCWD, reader->files.database, O_RDONLY);
    if (reader->fd < 0 && errno == ENOENT && reader->files.is_dir) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "the file does not exist, so this member has no data of the v3 API; use "
                          "a snapshot or the data directory of another member");
    }
    if (reader->fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot open the file");
    }
    /*
     * Take a shared lock on the database file. etcd needs an exclusive lock on that file, so this
     * call fails if etcd is running, and etcd cannot start while the file is being read.
     */
    if (flock(reader->fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the file is locked, because etcd is still running; stop etcd first, or "
                          "use a snapshot from `etcdctl snapshot save`");
    }
    if (fstat(reader->fd, &st) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot determine the size of the file");
    }
    size_bytes = (uint64_t)st.st_size;
    reader->summary.is_snapshot =
        size_bytes % ETCD_SNAPSHOT_ALIGN_BYTES == ETCD_SNAPSHOT_SHA256_BYTES;
    size_bytes -= reader->summary.is_snapshot ? ETCD_SNAPSHOT_SHA256_BYTES : 0;
    MS_TRY(bolt_reader_init(&reader->bolt, reader->fd, size_bytes, err));
    return reader->summary.is_snapshot && !reader->options->skips_hash_check
               ? verify_sha256(reader, size_bytes, err)
               : MS_OK;
}

/* ---- metadata ---- */

/* Removes a decimal number and the dot after it from *text. */
static bool take_version_part(struct ms_bytes *text, uint64_t *out)
{
    const uint8_t *dot = memchr(text->data, '.', text->len_bytes);
    const size_t len_bytes = dot != NULL ? (size_t)(dot - text->data) : 0;

    if (dot == NULL || !ms_decimal_parse((const char *)text->data, len_bytes, out)) {
        return false;
    }
    *text = (struct ms_bytes){dot + 1, text->len_bytes - len_bytes - 1};
    return true;
}

static int check_storage_version(struct ms_bytes text, struct ms_err *err)
{
    uint64_t major;
    uint64_t minor;

    if (!take_version_part(&text, &major) || !take_version_part(&text, &minor)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the storage version is malformed");
    }
    if (major > STORAGE_MAJOR || (major == STORAGE_MAJOR && minor > STORAGE_MINOR)) {
        return ms_err_set(err, MS_EVERSION, 0,
                          "the storage version %" PRIu64 ".%" PRIu64 " is newer than %d.%d, the "
                          "latest version that is supported",
                          major, minor, STORAGE_MAJOR, STORAGE_MINOR);
    }
    return MS_OK;
}

/*
 * Sets *number to the big-endian integer at the start of `value`, if that integer is greater.
 * `value` must be exactly len_bytes long.
 */
static int raise_to(uint64_t *number, struct ms_bytes value, size_t len_bytes, struct ms_err *err)
{
    if (value.len_bytes != len_bytes || ms_be_get_u64(value.data) > ETCD_NUMBER_MAX) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "a record in the bucket \"" ETCD_BUCKET_META "\" is malformed");
    }
    *number = MAX(*number, ms_be_get_u64(value.data));
    return MS_OK;
}

static int on_version(void *ctx, struct ms_bytes name, struct ms_bytes value, struct ms_err *err)
{
    (void)ctx;
    return ms_bytes_equal_text(name, ETCD_META_STORAGE_VERSION) ? check_storage_version(value, err)
                                                                : MS_OK;
}

static int read_standby(struct reader *reader, struct ms_bytes value, struct ms_err *err)
{
    const size_t index_bytes = sizeof(uint64_t);

    if (value.len_bytes < index_bytes ||
        !ms_standby_decode(value.data + index_bytes, value.len_bytes - index_bytes,
                           &reader->standby)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the record " ETCD_META_STANDBY " is malformed");
    }
    /* An etcd that has run on the file keeps the record, but is no standby. */
    if (ms_be_get_u64(value.data) != reader->database.consistent_index) {
        reader->standby.role = MS_STANDBY_NEVER;
    }
    return MS_OK;
}

/* Keeps the cluster that saved the snapshot, so that a restore knows which one it replaces. */
static int read_origin(struct reader *reader, struct ms_bytes value, struct ms_err *err)
{
    struct ms_conf_state conf;

    if (ms_conf_state_decode(value.data, value.len_bytes, &conf) != MS_OK) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the record " ETCD_META_MEMBERS " is malformed");
    }
    memcpy(reader->info.conf, value.data, value.len_bytes);
    reader->info.conf_bytes = value.len_bytes;
    return MS_OK;
}

static int on_meta(void *ctx, struct ms_bytes name, struct ms_bytes value, struct ms_err *err)
{
    struct reader *reader = ctx;
    struct ms_store_meta *meta = &reader->info.meta;

    if (ms_bytes_equal_text(name, ETCD_META_CONSISTENT_INDEX)) {
        return raise_to(&reader->database.consistent_index, value, sizeof(uint64_t), err);
    }
    if (ms_bytes_equal_text(name, ETCD_META_MEMBERS)) {
        return read_origin(reader, value, err);
    }
    if (ms_bytes_equal_text(name, ETCD_META_STANDBY)) {
        return read_standby(reader, value, err);
    }
    if (ms_bytes_equal_text(name, ETCD_META_TERM)) {
        reader->standby.role = MS_STANDBY_NEVER; /* Only etcd writes the term. */
        reader->database.records_every_index = true;
        /*
         * Reject a huge term. A restore multiplies the term by MS_REVISION_CLOCK_LONG_PER_MS to
         * compute the new revision, which must stay in range.
         */
        if (value.len_bytes == sizeof(uint64_t) &&
            ms_be_get_u64(value.data) > ETCD_NUMBER_MAX / MS_REVISION_CLOCK_LONG_PER_MS) {
            return ms_err_set(err, MS_ECORRUPT, 0, "the Raft term is too large");
        }
        return raise_to(&meta->applied_term, value, sizeof(uint64_t), err);
    }
    /*
     * Use the higher of etcd's scheduled and finished compaction revisions, because a compaction
     * takes effect as soon as etcd schedules it.
     */
    if (ms_bytes_equal_text(name, ETCD_META_FINISHED_COMPACT) ||
        ms_bytes_equal_text(name, ETCD_META_SCHEDULED_COMPACT)) {
        return raise_to(&meta->compact_revision, value, ETCD_REVISION_BYTES, err);
    }
    return MS_OK;
}

static int on_alarm(void *ctx, struct ms_bytes message, struct ms_bytes value, struct ms_err *err)
{
    struct v3_proto_field fields[ETCD_ALARM_TYPE + 1];
    struct reader *reader = ctx;

    (void)value;
    if (!v3_proto_read_fields(message, fields, ETCD_ALARM_TYPE + 1)) {
        return ms_err_set(err, MS_ECORRUPT, 0, "the record of an alarm is malformed");
    }
    reader->database.has_alarms = true;
    etcd_warn(&reader->options->events, "etcd's member %" PRIx64 " has an active alarm, %s",
              fields[ETCD_ALARM_MEMBER_ID].integer,
              fields[ETCD_ALARM_TYPE].integer == ETCD_ALARM_CORRUPT
                  ? "CORRUPT; make sure that this data comes from a healthy member"
                  : "NOSPACE; the alarm is not converted");
    return MS_OK;
}

static int read_metadata(struct reader *reader, struct ms_err *err)
{
    const struct bolt_reader *bolt = &reader->bolt;
    const struct ms_auth *auth = &reader->auth.state;
    struct ms_store_meta *meta = &reader->info.meta;

    /*
     * Check etcd's storage version first, because a newer etcd may encode the other records
     * differently.
     */
    MS_TRY(bolt_reader_scan(bolt, ETCD_BUCKET_META, true, on_version, NULL, err));
    MS_TRY(bolt_reader_scan(bolt, ETCD_BUCKET_META, true, on_meta, reader, err));
    MS_TRY(bolt_reader_scan(bolt, ETCD_BUCKET_ALARM, false, on_alarm, reader, err));
    MS_TRY(etcd_members_read(bolt, &reader->summary.members, err));
    MS_TRY(etcd_auth_read(bolt, &reader->options->events, &reader->auth, err));
    meta->applied = MAX(reader->database.consistent_index, 1);
    meta->applied_term = MAX(meta->applied_term, 1);
    reader->database.has_auth = auth->is_enabled;
    reader->summary.has_auth = auth->is_enabled;
    reader->summary.users = ms_auth_all(auth, MS_AUTH_ADD_USER).count;
    reader->summary.roles = ms_auth_all(auth, MS_AUTH_ADD_ROLE).count;
    return MS_OK;
}

/* Checks that the WAL in --etcd-wal-dir was written by a member that the database lists. */
static int check_wal_owner(const struct reader *reader, uint64_t member_id, struct ms_err *err)
{
    bool is_found;

    MS_TRY(etcd_members_find(&reader->bolt, member_id, &is_found, err));
    if (!is_found) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "the WAL in %s belongs to the member %" PRIx64 ", which is not in this "
                          "cluster; set --etcd-wal-dir to the --wal-dir of this member",
                          reader->options->wal_dir, member_id);
    }
    return MS_OK;
}

/*
 * Compares a member's database with that member's WAL, to detect writes that the database lacks.
 * This check is for a database taken from a member's directory, which unlike a snapshot has no
 * checksum.
 */
static int check_member(struct reader *reader, struct ms_err *err)
{
    const struct etcd_read_events *events = &reader->options->events;
    const struct etcd_member_files *files = &reader->files;
    struct etcd_wal_report report = {0};
    const char *named_dir = reader->options->wal_dir;
    const char *wal_dir = named_dir != NULL ? named_dir : files->wal_dir;
    int rc = wal_dir[0] == '\0' ? MS_ENOENT
                                : etcd_wal_check(wal_dir, &reader->database, events, &report, err);

    if (rc == MS_ENOENT && (files->is_dir || wal_dir[0] != '\0')) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0,
                          "the database may lack acknowledged writes, and %s has no WAL to "
                          "compare it with; if etcd ran with --wal-dir, name that directory with "
                          "--etcd-wal-dir; if the WAL is lost, copy the database to another "
                          "directory and restore the copy",
                          named_dir != NULL ? named_dir : "member/wal");
    }
    if (rc == MS_ENOENT) {
        etcd_warn(events, "this file has no checksum, and etcd's WAL is not next to it; if it was "
                          "copied from a member that was running or had crashed, it may lack "
                          "acknowledged writes");
        return MS_OK;
    }
    reader->summary.cluster_id = report.cluster_id;
    MS_TRY(rc);
    if (named_dir != NULL) {
        MS_TRY(check_wal_owner(reader, report.member_id, err));
    }
    if (!report.has_v2_writes && files->snap_dir[0] != '\0') {
        MS_TRY(etcd_member_files_find_v2_keys(files->snap_dir, &report.has_v2_writes, err));
    }
    if (report.has_v2_writes) {
        etcd_warn(events, "this member has stored keys through etcd's v2 API; they are not "
                          "converted, because metastore has only the v3 API");
    }
    return MS_OK;
}

/* ---- the converted snapshot ---- */

static int export_standby(const struct reader *reader, const struct engine_sink *sink,
                          struct ms_err *err)
{
    static const uint8_t name[] = {ENGINE_RECORD_STANDBY};
    uint8_t value[MS_STANDBY_BYTES_MAX];

    return reader->standby.role == MS_STANDBY_ACTIVE
               ? sink->record(sink->ctx, name, sizeof(name), value,
                              ms_standby_encode(&reader->standby, value), err)
               : MS_OK;
}

/* Verifies the converted items, and passes them to `next` unless it is NULL. */
static int export_items(struct reader *reader, const struct engine_sink *next, struct ms_err *err)
{
    struct content_verifier *verifier = NULL;
    struct engine_sink sink;
    int rc;

    MS_TRY(content_verifier_create(next, &verifier, err));
    content_verifier_sink(verifier, &sink);
    MS_TRY_GOTO(out, export_standby(reader, &sink, err));
    MS_TRY_GOTO(out, etcd_auth_export(&reader->auth, reader->info.meta.applied, &sink, err));
    MS_TRY_GOTO(out, version_record_export(&sink, reader->info.cluster_version, err));
    MS_TRY_GOTO(out, etcd_keys_export(reader->keys, &sink, err));
    rc = content_verifier_finish(verifier, &reader->info, err);
out:
    content_verifier_destroy(verifier);
    return rc;
}

static int write_snapshot(struct reader *reader, struct ms_err *err)
{
    struct snapshot_writer *writer = NULL;
    struct engine_sink sink;
    uint64_t content_bytes;
    int rc;

    MS_TRY(snapshot_writer_create(reader->options->output, &writer, err));
    snapshot_writer_disable_compression(writer);
    MS_TRY_GOTO(out, snapshot_writer_begin(writer, &reader->info, ENGINE_NAME, err));
    snapshot_writer_sink(writer, &sink);
    MS_TRY_GOTO(out, export_items(reader, &sink, err));
    rc = snapshot_writer_finish(writer, &content_bytes, err);
    reader->summary.digest = snapshot_writer_digest(writer);
out:
    snapshot_writer_destroy(writer);
    return rc;
}

static int convert(struct reader *reader, struct ms_err *err)
{
    const struct etcd_read_options *options = reader->options;
    const struct etcd_keys_options keys = {.bolt = &reader->bolt,
                                           .events = &options->events,
                                           .scratch_dir = options->scratch_dir,
                                           .sort_bytes = options->sort_bytes};
    struct engine_snapshot_info *info = &reader->info;

    MS_TRY(open_database(reader, err));
    MS_TRY(read_metadata(reader, err));
    if (!reader->summary.is_snapshot) {
        MS_TRY(check_member(reader, err));
    }
    MS_TRY(etcd_keys_create(&keys, &info->meta, &reader->keys, err));
    /*
     * Users need cluster version 2, and a standby needs 3. Any further raise is left to the log,
     * because release 0.4.0 may restore other members of the same cluster.
     */
    info->cluster_version =
        reader->standby.role == MS_STANDBY_ACTIVE ? MS_CLUSTER_VERSION_3 : MS_CLUSTER_VERSION_2;
    /* Subtract 1, because a watch can start at the compact revision and needs its deletions. */
    info->compacted_to = MAX(info->meta.compact_revision, 1) - 1;
    reader->summary.meta = info->meta;
    reader->summary.leases = etcd_keys_lease_count(reader->keys);
    return options->output != NULL ? write_snapshot(reader, err)
                                   : export_items(reader, options->sink, err);
}

/* Returns the advice for an error whose message does not already contain any. */
static const char *remedy_for(int rc)
{
    if (rc == MS_ECORRUPT) {
        return "; use another copy, or save a new snapshot with `etcdctl snapshot save`";
    }
    return rc == MS_EVERSION ? "; use a later release of metastore" : "";
}

int etcd_reader_run(const struct etcd_read_options *options, struct etcd_summary *out,
                    struct ms_err *err)
{
    struct reader *reader = calloc(1, sizeof(*reader));
    struct ms_err cause = {0};
    int rc;

    if (reader == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while reading %s", options->path);
    }
    reader->options = options;
    reader->fd = -1;
    if (!etcd_member_files_find(options->path, &reader->files)) {
        rc = ms_err_set(err, MS_EINVAL, 0, "%s is not a data directory of etcd", options->path);
    } else if ((rc = convert(reader, &cause)) != MS_OK) {
        (void)ms_err_set(err, rc, 0, "etcd %s %s%s: %s%s",
                         reader->summary.is_snapshot ? "snapshot" : "database",
                         reader->files.database, rc == MS_ECORRUPT ? " is corrupt" : "", cause.text,
                         remedy_for(rc));
    } else {
        *out = reader->summary;
    }
    etcd_keys_destroy(reader->keys);
    ms_auth_fini(&reader->auth.state);
    ms_file_close(reader->fd);
    free(reader);
    return rc;
}
