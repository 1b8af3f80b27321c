/*
 * Salvages randomly corrupt copies of random logs, for each log store. Every entry names the term
 * of its predecessor, so a log that joins entries of different histories is detected.
 */
#include <criterion/criterion.h>

#include "common/os/dir.h"
#include "storaged/log/salvage.h"
#include "tests/unit/storaged/log_stores.h"

#define ENTRIES_MAX 200
#define COPIES      3
#define ROUNDS      12
#define PATH_BYTES  (FIXTURE_PATH_BYTES + 300)

struct kind {
    const char *subdirectory;
    int (*open)(const char *path, struct log_store **out, struct ms_err *err);
    log_salvage_reader *read;
};

static const struct kind kinds[] = {
    {"wal", open_wal_verified, wal_salvage_read},
#if MS_ROCKSDB
    {"rocks-log", open_rocks_log, rocks_log_salvage_read},
#endif
};

struct payload {
    char label[32];
    raft_term previous_term;
    uint8_t filler[1500];
};

struct history {
    const struct kind *kind;
    char path[FIXTURE_PATH_BYTES];
    raft_term terms[ENTRIES_MAX + 1];
    raft_index last;
    raft_index commit;
};

struct copies {
    char paths[COPIES][FIXTURE_PATH_BYTES];
    char directories[COPIES][PATH_BYTES];
    struct log_salvage_source sources[COPIES];
};

static void append(struct history *history, struct log_store *store, raft_term term)
{
    const struct ms_hard_state hard = {.term = term, .commit = history->commit};
    struct payload payload = {.previous_term = history->terms[history->last]};
    const struct log_entry entry = {.term = term,
                                    .index = ++history->last,
                                    .data = (const uint8_t *)&payload,
                                    .data_bytes = sizeof(payload)};

    (void)snprintf(payload.label, sizeof(payload.label), "<entry %ju>", (uintmax_t)entry.index);
    for (size_t i = 0; i < sizeof(payload.filler); i++) {
        payload.filler[i] = (uint8_t)fixture_random(256);
    }
    history->terms[history->last] = term;
    cr_assert_eq(log_store_append(store, &entry, 1, &hard, NULL), MS_OK);
}

/* With `has_elections`, new leaders overwrite entries, and restarts move them to SST files. */
static void write_history(struct history *history, const struct kind *kind, bool has_elections)
{
    struct log_store *store = NULL;
    raft_term term = 1;

    *history = (struct history){.kind = kind};
    fixture_make_dir(history->path);
    cr_assert_eq(kind->open(history->path, &store, NULL), MS_OK);
    for (int batch = 0; batch < 40; batch++) {
        if (has_elections && fixture_random(4) == 0) {
            term++;
            history->last -= fixture_random((unsigned)(history->last - history->commit) + 1);
        } else if (fixture_random(3) == 0) {
            history->commit = history->last;
        }
        for (unsigned count = has_elections ? 1 + fixture_random(4) : 1; count > 0; count--) {
            append(history, store, term);
        }
        cr_assert_eq(fixture_sync(store, NULL), MS_OK);
        if (has_elections && fixture_random(16) == 0) {
            log_store_destroy(store);
            cr_assert_eq(kind->open(history->path, &store, NULL), MS_OK);
        }
    }
    log_store_destroy(store);
}

static void copy_history(const struct history *history, struct copies *copies)
{
    char original[PATH_BYTES];

    (void)snprintf(original, sizeof(original), "%s/%s", history->path, history->kind->subdirectory);
    for (size_t i = 0; i < COPIES; i++) {
        fixture_make_dir(copies->paths[i]);
        (void)snprintf(copies->directories[i], PATH_BYTES, "%s/log", copies->paths[i]);
        fixture_copy_dir(original, copies->directories[i]);
        copies->sources[i] =
            (struct log_salvage_source){history->kind->read, copies->directories[i]};
    }
}

static void remove_copies(const struct copies *copies)
{
    for (size_t i = 0; i < COPIES; i++) {
        fixture_remove_dir(copies->paths[i]);
    }
}

static void flip(int fd, off_t offset)
{
    uint8_t byte = 0;

    cr_assert_eq(pread(fd, &byte, 1, offset), 1);
    byte ^= (uint8_t)(1u << fixture_random(8));
    cr_assert_eq(pwrite(fd, &byte, 1, offset), 1);
}

/* Corrupts about a third of the files, each in a random way. */
static void corrupt_randomly(const char *directory)
{
    static const uint8_t zeros[4096];
    struct ms_dir dir = ms_dir_open(AT_FDCWD, directory);

    while (ms_dir_next(&dir)) {
        const int fd = openat(dir.fd, dir.name, O_RDWR | O_CLOEXEC);
        const off_t size = lseek(fd, 0, SEEK_END);
        const off_t at = size > 0 ? fixture_random((unsigned)size) : 0;

        switch (size > 0 ? fixture_random(15) : 15) {
        case 0:
        case 1:
            flip(fd, at);
            break;
        case 2:
            cr_assert_gt(pwrite(fd, zeros, sizeof(zeros), at / 4096 * 4096), 0);
            break;
        case 3:
            cr_assert_eq(ftruncate(fd, at), 0);
            break;
        case 4:
            cr_assert_eq(unlinkat(dir.fd, dir.name, 0), 0);
            break;
        default:
            break;
        }
        (void)close(fd);
    }
    cr_assert_eq(ms_dir_close(&dir, MS_OK, directory, NULL), MS_OK);
}

static void corrupt_entry(const char *directory, raft_index index)
{
    static char content[1 << 20];
    struct ms_dir dir = ms_dir_open(AT_FDCWD, directory);
    char label[32];
    int flips = 0;

    (void)snprintf(label, sizeof(label), "<entry %ju>", (uintmax_t)index);
    while (ms_dir_next(&dir)) {
        const int fd = openat(dir.fd, dir.name, O_RDWR | O_CLOEXEC);
        const ssize_t len = pread(fd, content, sizeof(content), 0);
        const char *found = memmem(content, (size_t)len, label, strlen(label));

        if (found != NULL) {
            flip(fd, found - content);
            flips++;
        }
        (void)close(fd);
    }
    cr_assert_eq(ms_dir_close(&dir, MS_OK, directory, NULL), MS_OK);
    cr_assert_eq(flips, 1);
}

struct walk {
    const struct history *history;
    raft_index commit;
    raft_term previous_term;
};

static bool check_entry(void *ctx, const struct log_entry *entry)
{
    struct walk *walk = ctx;
    struct payload payload;

    cr_assert_eq(entry->data_bytes, sizeof(payload));
    memcpy(&payload, entry->data, sizeof(payload));
    cr_assert_eq(payload.previous_term, walk->previous_term, "%s follows an entry of another log",
                 payload.label);
    cr_assert(entry->index > walk->commit || entry->term == walk->history->terms[entry->index],
              "%s was overwritten, but is reported as committed", payload.label);
    walk->previous_term = entry->term;
    return true;
}

/* Salvages the sources into a new WAL, and verifies that WAL. */
static struct log_salvage_result salvage(const struct history *history,
                                         const struct log_salvage_source *sources, size_t count,
                                         raft_index base)
{
    const struct log_store_install install = {
        .index = base, .term = history->terms[base], .conf = (const uint8_t *)""};
    struct log_salvage_options options = {.sources = sources,
                                          .source_count = count,
                                          .base = {.term = install.term, .index = base},
                                          .target_index_max = UINT64_MAX};
    struct walk walk = {.history = history, .previous_term = install.term};
    struct log_store_range range = {.low = base + 1, .max_bytes = UINT64_MAX};
    struct ms_err err = {.status = MS_OK};
    struct log_salvage_result result;
    char path[FIXTURE_PATH_BYTES];
    struct log_state state;

    fixture_make_dir(path);
    cr_assert_eq(open_wal_verified(path, &options.target, NULL), MS_OK);
    cr_assert(base == 0 || fixture_install(options.target, &install) == MS_OK);
    cr_assert_eq(log_salvage_run(&options, &result, &err), MS_OK, "%s", err.text);
    log_store_state(options.target, &state);
    cr_assert_eq(state.last_index, result.end.index);
    cr_assert_eq(state.last_term, result.end.term);
    cr_assert_leq(result.hard_state.commit, history->commit);
    walk.commit = result.hard_state.commit;
    range.high = state.last_index + 1;
    cr_assert_eq(log_store_entries(options.target, &range, check_entry, &walk, NULL), MS_OK);
    log_store_destroy(options.target);
    fixture_remove_dir(path);
    return result;
}

static void assert_complete(const struct history *history, const struct log_salvage_result *result)
{
    cr_assert_eq(result->end.index, history->last, "%s", result->corruption.text);
    cr_assert_eq(result->end.term, history->terms[history->last]);
    cr_assert_eq(result->hard_state.commit, history->commit);
}

Test(log_salvage, result_is_always_a_valid_log_and_an_intact_source_completes_it)
{
    fixture_seed("log_salvage");
    for (size_t kind = 0; kind < sizeof(kinds) / sizeof(kinds[0]); kind++) {
        for (int round = 0; round < ROUNDS; round++) {
            struct log_salvage_result result;
            struct history history;
            struct copies copies;
            raft_index base;

            write_history(&history, &kinds[kind], true);
            base = fixture_random((unsigned)history.commit + 1);
            copy_history(&history, &copies);
            result = salvage(&history, &copies.sources[2], 1, base);
            assert_complete(&history, &result);
            cr_assert_eq(result.corruption.status, MS_OK, "%s", result.corruption.text);
            cr_assert_not(result.ends_with_gap);
            corrupt_randomly(copies.directories[0]);
            corrupt_randomly(copies.directories[1]);
            (void)salvage(&history, &copies.sources[0], 1, base);
            (void)salvage(&history, &copies.sources[0], 2, base);
            result = salvage(&history, copies.sources, COPIES, base);
            assert_complete(&history, &result);
            remove_copies(&copies);
            fixture_remove_dir(history.path);
        }
    }
}

Test(log_salvage, sources_fill_the_gaps_of_each_other)
{
    fixture_seed("log_salvage");
    for (size_t kind = 0; kind < sizeof(kinds) / sizeof(kinds[0]); kind++) {
        struct log_salvage_result result;
        struct history history;
        struct copies copies;

        write_history(&history, &kinds[kind], false);
        copy_history(&history, &copies);
        corrupt_entry(copies.directories[0], 5);
        corrupt_entry(copies.directories[1], 12);
        corrupt_entry(copies.directories[2], history.last);
        result = salvage(&history, &copies.sources[0], 1, 0);
        cr_assert_eq(result.end.index, 4);
        cr_assert_eq(result.source_end.index, history.last);
        cr_assert_eq(result.corruption.status, MS_ECORRUPT);
        cr_assert_not(result.ends_with_gap);
        result = salvage(&history, &copies.sources[2], 1, 0);
        cr_assert_eq(result.end.index, history.last - 1);
        cr_assert(result.ends_with_gap);
        result = salvage(&history, copies.sources, COPIES, 0);
        assert_complete(&history, &result);
        if (history.commit >= 5) {
            result = salvage(&history, &copies.sources[0], 1, 5);
            assert_complete(&history, &result);
        }
        remove_copies(&copies);
        fixture_remove_dir(history.path);
    }
}
