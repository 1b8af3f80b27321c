/*
 * Fuzzes the reader of etcd's files.
 *
 * An input with bbolt's magic number is read as a database. The harness computes the checksums of
 * its meta pages, because a fuzzer cannot guess them. Any other input is read as a WAL file. Every
 * record that the reader produces must be one that a node can load.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/auth/state.h"
#include "common/base/be.h"
#include "common/base/le.h"
#include "common/os/file.h"
#include "storaged/disk/sorter.h"
#include "storaged/etcd/bolt_format.h"
#include "storaged/etcd/read_wal.h"
#include "storaged/etcd/reader.h"
#include "storaged/snapshot/verify.h"
#include "storaged/state_machine/lease_table.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static char dir[] = "/tmp/etcd-fuzz-XXXXXX";
static char path[sizeof(dir) + 8]; /* a symbolic link to input_fd */
static int input_fd = -1;
static int output_fd = -1;

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static void clean_up(void)
{
    (void)unlink(path);
    (void)rmdir(dir);
}

static void set_up(void)
{
    char target[64];

    input_fd = memfd_create("input", MFD_CLOEXEC);
    output_fd = memfd_create("output", MFD_CLOEXEC);
    require(input_fd >= 0 && output_fd >= 0 && mkdtemp(dir) != NULL);
    (void)snprintf(path, sizeof(path), "%s/0.wal", dir);
    (void)snprintf(target, sizeof(target), "/proc/self/fd/%d", input_fd);
    require(symlink(target, path) == 0 && atexit(clean_up) == 0);
}

static void on_warning(void *ctx, const char *text)
{
    (void)ctx;
    require(text[0] != '\0');
}

static void on_progress(void *ctx, const char *phase, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)ctx;
    (void)phase;
    require(done_bytes <= total_bytes);
}

static int write_output(void *ctx, const uint8_t *data, size_t len_bytes, struct ms_err *err)
{
    (void)ctx;
    (void)err;
    require(write(output_fd, data, len_bytes) == (ssize_t)len_bytes);
    return MS_OK;
}

static int load_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                       size_t value_bytes, struct ms_err *err)
{
    struct lease lease;

    if (name[0] == ENGINE_RECORD_AUTH) {
        return ms_auth_load_record(ctx, ms_be_get_u32(name + 1), value, value_bytes);
    }
    return name[0] == ENGINE_RECORD_LEASE
               ? lease_table_decode_record(name, name_bytes, value, value_bytes, &lease, err)
               : MS_OK;
}

static int begin_load(void *ctx, const struct snapshot_summary *summary, struct engine_sink *next,
                      struct ms_err *err)
{
    (void)summary;
    (void)err;
    *next = (struct engine_sink){.record = load_record, .ctx = ctx};
    return MS_OK;
}

static void verify_output(uint64_t digest)
{
    static struct snapshot_summary summary;
    struct snapshot_source source = {.fd = output_fd};
    const struct snapshot_input input = {.read = snapshot_source_read, .ctx = &source, .name = ""};
    struct ms_auth auth;
    const struct snapshot_verify_options options = {&input, begin_load, &auth};
    struct ms_err err;

    ms_auth_init(&auth);
    require(lseek(output_fd, 0, SEEK_SET) == 0);
    require(snapshot_verify(&options, &summary, &err) == MS_OK && summary.digest == digest);
    require(ms_auth_load_finish(&auth) == MS_OK);
    ms_auth_fini(&auth);
}

static void fix_checksum(const uint8_t *data, size_t size, size_t page_offset)
{
    const size_t at = page_offset + BOLT_PAGE_HEADER_BYTES;
    uint8_t checksum[sizeof(uint64_t)];

    if (at + BOLT_META_BYTES <= size) {
        ms_le_put_u64(checksum, bolt_meta_checksum(data + at));
        require(ms_file_write_at(input_fd, checksum, sizeof(checksum),
                                 (off_t)(at + BOLT_META_BYTES - sizeof(checksum))));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct snapshot_output output = {.write = write_output};
    const struct etcd_read_options options = {.path = path,
                                              .scratch_dir = dir,
                                              .sort_bytes = SORTER_MEMORY_BYTES_MIN,
                                              .output = &output,
                                              .events = {on_warning, on_progress, NULL}};
    const struct etcd_wal_database database = {.records_every_index = size % 2 == 0};
    struct etcd_wal_report report;
    struct etcd_summary summary;
    struct ms_err err;

    if (input_fd < 0) {
        set_up();
    }
    require(ftruncate(input_fd, 0) == 0 && ms_file_write_at(input_fd, data, size, 0));
    require(ftruncate(output_fd, 0) == 0 && lseek(output_fd, 0, SEEK_SET) == 0);
    if (!etcd_reader_recognizes(path)) {
        (void)etcd_wal_check(dir, &database, &options.events, &report, &err);
        return 0;
    }
    fix_checksum(data, size, 0);
    fix_checksum(data, size, BOLT_PAGE_BYTES);
    if (etcd_reader_run(&options, &summary, &err) == MS_OK) {
        verify_output(summary.digest);
    }
    return 0;
}
