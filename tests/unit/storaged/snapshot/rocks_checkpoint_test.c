/*
 * Tests snapshots that hold the files of a RocksDB checkpoint, from their creation to their
 * installation. tests/faults/ interrupts the installation.
 */
#include <fcntl.h>
#include <glob.h>
#include <poll.h>

#include "common/os/file.h"
#include "storaged/engine/state_hash.h"
#include "storaged/snapshot/job.h"
#include "storaged/snapshot/verify.h"
#include "tests/unit/storaged/store_of_engine.h"

static struct store store;
static char scratch[256];
static char checkpoint_dir[300];
static char snap_dir[300];
static struct snapshot_files *files;
static struct snapshot_outcome outcome;

/* The write buffer is large, so that no background compaction replaces a file during a test. */
static struct rocks_engine_options sender_options(const char *dir)
{
    struct rocks_engine_options options = rocks_test_options(dir);

    options.tuning.write_buffer_bytes = ROCKS_ENGINE_WRITE_BUFFER_BYTES;
    options.checkpoint_dir = checkpoint_dir;
    return options;
}

static int create_sender(const char *dir, struct engine **out, struct ms_err *err)
{
    const struct rocks_engine_options options = sender_options(dir);

    return rocks_engine_create(&options, out, err);
}

static int open_sender(const char *dir, struct engine **out, struct ms_err *err)
{
    const struct rocks_engine_options options = sender_options(dir);

    return rocks_engine_open(&options, out, err);
}

static const struct engine_kind sender_kind = {"rocksdb", create_sender, open_sender};

/* Fills a store, and flushes it by reopening it. */
static void begin(int batches)
{
    fixture_make_dir(scratch);
    (void)snprintf(checkpoint_dir, sizeof(checkpoint_dir), "%s/checkpoint", scratch);
    (void)snprintf(snap_dir, sizeof(snap_dir), "%s/snap", scratch);
    MUST(snapshot_files_open(snap_dir, &files, err));
    store_init(&store, &sender_kind, "rocks_checkpoint");
    fixture_store_version_3(store.engine);
    for (int i = 0; i < batches; i++) {
        apply_random_batch(&store, 64);
    }
    store_reopen(&store);
}

static void finish(void)
{
    store_fini(&store);
    snapshot_files_close(files);
    fixture_remove_dir(scratch);
}

static uint64_t hash_of(struct engine *engine)
{
    struct engine_snapshot *snapshot;
    uint64_t hash = 0;

    MUST(engine_snapshot_begin(engine, &snapshot, err));
    MUST(state_hash(engine, snapshot, NULL, &hash, err));
    engine_snapshot_end(engine, snapshot);
    return hash;
}

static int copy_out(void *ctx, const struct snapshot_output *output, uint64_t *content_bytes,
                    struct ms_err *err)
{
    static uint8_t part[65536];
    uint64_t at = 0;
    ssize_t got;

    for (; (got = checkpoint_stream_read(ctx, part, sizeof(part), at)) > 0; at += (uint64_t)got) {
        cr_assert_eq(output->write(output->ctx, part, (size_t)got, err), MS_OK);
    }
    *content_bytes = 0;
    return MS_OK;
}

/* Runs the job, and stores a checkpoint that it has written as a received snapshot is stored. */
static int send_checkpoint(void)
{
    struct snapshot_job *job;
    char pattern[300];

    MUST(snapshot_job_create(files, store.engine, &job, err));
    snapshot_job_start_checkpoint(job);
    cr_assert_eq(poll(&(struct pollfd){.fd = snapshot_job_fd(job), .events = POLLIN}, 1, -1), 1);
    cr_assert_eq(snapshot_job_collect(job, &outcome), MS_OK);
    snapshot_job_destroy(job);
    if (outcome.status == MS_OK) {
        MUST(snapshot_files_remove_unneeded(files, err));
        MUST(snapshot_files_put(files, &outcome.file, NULL, copy_out, outcome.checkpoint, err));
        MUST(snapshot_files_add(files, &outcome.file, err));
        checkpoint_stream_destroy(outcome.checkpoint);
    }
    (void)snprintf(pattern, sizeof(pattern), "%s/{checkpoint,gone}*", scratch);
    cr_assert_eq(glob(pattern, GLOB_BRACE, NULL, &(glob_t){0}), GLOB_NOMATCH, "links remain");
    return outcome.status;
}

static int install_in(const struct engine_kind *kind, char dir[256], struct engine **out)
{
    static struct engine_snapshot_info info;

    fixture_make_dir(dir);
    MUST(kind->create(dir, out, err));
    return snapshot_files_load(files, &outcome.file, *out, NULL, &info, NULL);
}

static int verify(bool allows_checkpoint)
{
    static struct snapshot_summary summary;
    struct snapshot_source source = {.fd = -1};
    const struct snapshot_input input = {.read = snapshot_source_read, .ctx = &source, .name = "x"};
    const struct snapshot_verify_options options = {.input = &input,
                                                    .allows_checkpoint = allows_checkpoint};
    int rc;

    MUST(snapshot_files_read(files, &outcome.file, &source.fd, err));
    rc = snapshot_verify(&options, &summary, NULL);
    ms_file_close(source.fd);
    return rc;
}

Test(rocks_checkpoint, the_receiver_continues_from_the_flushed_state)
{
    struct snapshot_file file;
    uint64_t hash;

    begin(20);
    cr_assert_eq(send_checkpoint(), MS_OK, "%s", outcome.err.text);
    cr_assert_eq(outcome.file.index, 20 * 64);
    cr_assert_eq(verify(true), MS_OK);
    hash = hash_of(store.engine);
    store_close(&store);
    fixture_remove_dir(store.dir);
    cr_assert_eq(install_in(&rocks_kind, store.dir, &store.engine), MS_OK);
    cr_assert_eq(hash_of(store.engine), hash);
    MUST(apply_create(store.engine, &store.apply, err));
    apply_random_batch(&store, 64);
    store_reopen(&store);
    for (size_t key = 0; key < KEYS; key++) {
        model_check_key(&store.model, store.engine, key, random_revision(&store));
    }
    MUST(snapshot_files_remove_unneeded(files, err));
    cr_assert_eq(snapshot_files_get(files, 0, &file), MS_ENOENT);
    finish();
}

Test(rocks_checkpoint, is_neither_a_backup_nor_for_the_memory_engine)
{
    struct engine *engine;
    char dir[256];

    begin(1);
    cr_assert_eq(send_checkpoint(), MS_OK);
    cr_assert_eq(verify(false), MS_EINVAL);
    cr_assert_eq(install_in(&memory_kind, dir, &engine), MS_EINVAL);
    engine_close(engine);
    fixture_remove_dir(dir);
    finish();
}

static void flip(const char *path, off_t offset)
{
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    uint8_t byte;

    cr_assert_eq(pread(fd, &byte, 1, offset), 1, "%s", path);
    byte ^= 0x10;
    cr_assert_eq(pwrite(fd, &byte, 1, offset), 1);
    ms_file_close(fd);
}

static uint64_t installed_hash(void)
{
    struct engine *engine;
    char dir[256];
    uint64_t hash;

    cr_assert_eq(install_in(&rocks_kind, dir, &engine), MS_OK);
    hash = hash_of(engine);
    engine_close(engine);
    fixture_remove_dir(dir);
    return hash;
}

/*
 * Flips a bit at random places of each file of the running sender. A flip that is not found must be
 * in bytes that hold no data, so that the receiver gets the right state.
 */
Test(rocks_checkpoint, corrupt_data_is_not_sent)
{
    enum {
        FLIPS_PER_FILE = 16
    };
    char pattern[300];
    size_t found = 0;
    uint64_t hash;
    glob_t paths;

    /* Hashing the sender would make RocksDB rewrite its files when the read view is released. */
    begin(2);
    cr_assert_eq(send_checkpoint(), MS_OK);
    hash = installed_hash();
    (void)snprintf(pattern, sizeof(pattern), "%s/{*.sst,MANIFEST-*}", store.dir);
    cr_assert_eq(glob(pattern, GLOB_BRACE, NULL, &paths), 0);
    for (size_t i = 0; i < paths.gl_pathc * FLIPS_PER_FILE; i++) {
        const char *path = paths.gl_pathv[i / FLIPS_PER_FILE];
        struct stat file;
        off_t offset;

        cr_assert_eq(stat(path, &file), 0);
        offset = (off_t)fixture_below(&store.random, (size_t)file.st_size);
        flip(path, offset);
        if (send_checkpoint() != MS_OK || outcome.file.index != 2 * 64) {
            found++;
        } else {
            cr_assert_eq(installed_hash(), hash, "%s at %jd", path, (intmax_t)offset);
        }
        flip(path, offset);
    }
    cr_assert_gt(found, paths.gl_pathc);
    globfree(&paths);
    finish();
}

static int produce_names(void *ctx, const struct snapshot_output *output, uint64_t *content_bytes,
                         struct ms_err *err)
{
    static const struct engine_snapshot_info info = {.meta = {.applied = 1, .applied_term = 1}};
    struct snapshot_writer *writer;
    struct engine_sink sink;

    cr_assert_eq(snapshot_writer_create(output, &writer, err), MS_OK);
    snapshot_writer_sink(writer, &sink);
    cr_assert_eq(snapshot_writer_begin(writer, &info, SNAPSHOT_ENGINE_CHECKPOINT, err), MS_OK);
    for (const char *const *name = ctx; *name != NULL; name++) {
        cr_assert_eq(sink.file(sink.ctx, *name, (const uint8_t *)"x", 1, err), MS_OK);
    }
    cr_assert_eq(snapshot_writer_finish(writer, content_bytes, err), MS_OK);
    snapshot_writer_destroy(writer);
    return MS_OK;
}

Test(rocks_checkpoint, a_peer_cannot_choose_other_files)
{
    static const char *cases[][4] = {{NULL},
                                     {"../000001.sst"},
                                     {"/000001.sst"},
                                     {".sst"},
                                     {""},
                                     {"INCOMPLETE"},
                                     {"000001.log"},
                                     {"MANIFEST-1/../x"},
                                     {"1.sst", "2.sst", "1.sst"},
                                     {"00000000000000000000000000000001.sst"}};

    begin(0);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        outcome.file = (struct snapshot_file){.index = 1, .term = 1};
        MUST(snapshot_files_put(files, &outcome.file, NULL, produce_names, cases[i], err));
        cr_assert_eq(verify(true), MS_ECORRUPT, "case %zu", i);
        MUST(snapshot_files_unlink(files, &outcome.file, err));
    }
    finish();
}
