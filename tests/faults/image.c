/*
 * Tracks the durable content and the unsynced operations of every file and directory.
 */
#include "tests/faults/image.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/faults/content.h"
#include "tests/support/seed.h"

#define SECTOR_BYTES     512u
#define SECTORS_PER_PAGE (PAGE_BYTES / SECTOR_BYTES)

/*
 * In a simulated power cut, a page is torn with probability 1/PAGES_PER_TORN. Each sector of a torn
 * page is kept or lost independently. A sector is itself only partly written with probability
 * 1/SECTORS_PER_TORN.
 */
#define PAGES_PER_TORN   4
#define SECTORS_PER_TORN 8

struct entry {
    char name[JOURNAL_NAME_BYTES];
    uint32_t file;
};

struct names {
    struct entry *list;
    size_t count;
    size_t capacity;
};

struct pending {
    const struct op *op;
    bool durable; /* True if this write is durable, although earlier writes may not be. */
    /*
     * True if this write failed. Its data might be on disk, but no fsync will make the data
     * durable.
     */
    bool failed;
};

struct file {
    bool is_dir;
    struct content content; /* Durable content of a file. */
    struct names names;     /* Durable entries of a directory. */
    struct pending *pending;
    size_t pending_count;
    size_t pending_capacity;
};

struct image {
    struct journal *journal;
    bool has_atomic_sectors;
    struct file *files; /* Indexed by file number, with JOURNAL_FILES_MAX elements. */
    /*
     * Number of recorded file operations that have been replayed so far. The last replayed
     * operation counts as still in progress.
     */
    size_t position;
    uint64_t tried;
    uint64_t acked;
    uint32_t moves; /* Number of moves between directories so far. */
    uint32_t durable_moves;
};

/* A power cut whose result is being written. */
struct outcome {
    enum cut cut;
    uint64_t *random;
    uint32_t moves; /* Number of moves that survive. */
    char **paths; /* Where each file was first written, or NULL. Its other names are hard links. */
};

static void *checked_realloc(void *memory, size_t count, size_t bytes)
{
    void *out = reallocarray(memory, count, bytes);

    if (out == NULL) {
        abort();
    }
    return out;
}

/* ---- names ----------------------------------------------------------------------------------- */

static void names_remove(struct names *names, const char *name)
{
    for (size_t i = 0; i < names->count; i++) {
        if (strcmp(names->list[i].name, name) == 0) {
            names->list[i] = names->list[--names->count];
            return;
        }
    }
}

static void names_put(struct names *names, const char *name, uint32_t file)
{
    names_remove(names, name);
    if (names->count == names->capacity) {
        names->capacity = names->capacity == 0 ? 16 : 2 * names->capacity;
        names->list = checked_realloc(names->list, names->capacity, sizeof(*names->list));
    }
    (void)snprintf(names->list[names->count].name, JOURNAL_NAME_BYTES, "%s", name);
    names->list[names->count++].file = file;
}

static void names_apply(struct names *names, const struct op *op)
{
    switch (op->kind) {
    case OP_CREATE:
    case OP_MKDIR:
        names_put(names, op->name, op->file);
        break;
    case OP_REMOVE:
        names_remove(names, op->name);
        break;
    case OP_RENAME:
        for (size_t i = 0; i < names->count; i++) {
            if (strcmp(names->list[i].name, op->name) == 0) {
                uint32_t file = names->list[i].file;

                names_remove(names, op->name);
                names_put(names, op->other, file);
                break;
            }
        }
        break;
    case OP_WRITE:
    case OP_RESIZE:
    case OP_RESERVE:
    case OP_SYNC:
    case OP_SYNC_FAILED:
    case OP_REREAD:
    case OP_TRY:
    case OP_ACK:
        break;
    }
}

/* ---- content --------------------------------------------------------------------------------- */

/* Returns the length that a file of `bytes` bytes has after the operation `op`. */
static size_t length_after(const struct op *op, size_t bytes)
{
    size_t end = op->kind == OP_WRITE ? op->offset + op->len_bytes : op->offset;

    return op->kind == OP_RESIZE || end > bytes ? end : bytes;
}

static void content_apply(struct content *content, const struct op *op, const uint8_t *data)
{
    content_resize(content, length_after(op, content->bytes));
    if (op->kind == OP_WRITE) {
        content_store(content, op->offset + op->len_bytes);
        memcpy(content->data + op->offset, data + op->data_at, op->len_bytes);
    }
}

/* ---- replaying operations ---- */

static void add_pending(struct file *file, const struct op *op)
{
    if (file->pending_count == file->pending_capacity) {
        file->pending_capacity = file->pending_capacity == 0 ? 16 : 2 * file->pending_capacity;
        file->pending =
            checked_realloc(file->pending, file->pending_capacity, sizeof(*file->pending));
    }
    file->pending[file->pending_count++] = (struct pending){.op = op, .failed = op->failed};
}

static void drop_failed(struct file *file)
{
    size_t kept = 0;

    for (size_t i = 0; i < file->pending_count; i++) {
        if (!file->pending[i].failed) {
            file->pending[kept++] = file->pending[i];
        }
    }
    file->pending_count = kept;
}

static void make_durable(struct image *image, struct file *file)
{
    for (size_t i = 0; i < file->pending_count; i++) {
        const struct op *op = file->pending[i].op;

        if (file->is_dir) {
            names_apply(&file->names, op);
            image->durable_moves = MAX(image->durable_moves, op->move);
        } else if (!file->pending[i].failed) {
            content_apply(&file->content, op, image->journal->data);
        }
    }
    file->pending_count = 0;
}

/*
 * Applies the effects that a file operation has only once it returns. For example, a completed
 * fsync makes the file's data durable.
 */
static void complete_op(struct image *image, const struct op *op)
{
    struct file *file = &image->files[op->file];

    switch (op->kind) {
    case OP_WRITE:
        if (!op->durable) {
            break;
        }
        file->pending[file->pending_count - 1].durable = true;
        if (file->pending_count == 1) {
            make_durable(image, file);
        }
        break;
    case OP_SYNC:
        make_durable(image, file);
        break;
    case OP_SYNC_FAILED:
        /*
         * After a failed fsync, the kernel reports the error once and never retries the failed
         * writes.
         */
        for (size_t i = 0; i < file->pending_count; i++) {
            if (!file->is_dir && !file->pending[i].durable) {
                file->pending[i].failed = true;
            }
        }
        break;
    case OP_REREAD:
        drop_failed(file);
        break;
    case OP_CREATE:
    case OP_MKDIR:
    case OP_RESIZE:
    case OP_RESERVE:
    case OP_RENAME:
    case OP_REMOVE:
    case OP_TRY:
    case OP_ACK:
        break;
    }
}

static void begin(struct image *image, const struct op *op)
{
    switch (op->kind) {
    case OP_CREATE:
    case OP_MKDIR:
        image->files[op->file].is_dir = op->kind == OP_MKDIR;
        image->moves = MAX(image->moves, op->move);
        add_pending(&image->files[op->dir], op);
        break;
    case OP_RENAME:
    case OP_REMOVE:
        add_pending(&image->files[op->dir], op);
        break;
    case OP_WRITE:
    case OP_RESIZE:
    case OP_RESERVE:
        add_pending(&image->files[op->file], op);
        break;
    case OP_SYNC:
    case OP_SYNC_FAILED:
    case OP_REREAD:
        break;
    case OP_TRY:
        image->tried = op->offset;
        break;
    case OP_ACK:
        image->acked = op->offset;
        break;
    }
}

bool image_advance(struct image *image)
{
    if (image->position == image->journal->op_count) {
        return false;
    }
    if (image->position > 0) {
        complete_op(image, &image->journal->ops[image->position - 1]);
    }
    begin(image, &image->journal->ops[image->position]);
    image->position++;
    return true;
}

size_t image_position(const struct image *image)
{
    return image->position;
}

uint64_t image_tried(const struct image *image)
{
    return image->tried;
}

uint64_t image_acked(const struct image *image)
{
    return image->acked;
}

/* ---- state after a power cut ---- */

/*
 * Decides which unsynced operations survive in each sector of the file. Returns an array with a
 * random number n for each sector, meaning that only the first n operations reach that sector on
 * disk. The caller frees the array.
 */
static size_t *draw_sectors(const struct file *file, size_t sectors, uint64_t *random)
{
    size_t *seen = checked_realloc(NULL, sectors + SECTORS_PER_PAGE, sizeof(*seen));

    for (size_t page = 0; page * SECTORS_PER_PAGE < sectors; page++) {
        bool torn = test_random_below(random, PAGES_PER_TORN) == 0;
        size_t all = test_random_below(random, file->pending_count + 1);

        for (size_t i = 0; i < SECTORS_PER_PAGE; i++) {
            seen[page * SECTORS_PER_PAGE + i] =
                torn ? test_random_below(random, file->pending_count + 1) : all;
        }
    }
    return seen;
}

/*
 * Applies the parts of a write that survive a simulated power cut. If the write was not synced, a
 * random choice for each sector (`seen`) decides whether the write reached that sector.
 * Occasionally only part of a sector is written.
 */
static void apply_write_randomly(struct content *content, const struct pending *pending,
                                 size_t number, const size_t *seen, const struct image *image,
                                 uint64_t *random)
{
    const struct op *op = pending->op;
    size_t end = op->offset + op->len_bytes;

    content_store(content, end);
    for (size_t at = op->offset; at < end;) {
        size_t sector = at / SECTOR_BYTES;
        size_t next = (sector + 1) * SECTOR_BYTES;
        size_t len_bytes = (next < end ? next : end) - at;

        if (pending->durable || number < seen[sector]) {
            size_t part = len_bytes;

            if (!image->has_atomic_sectors && !pending->durable && number + 1 == seen[sector] &&
                test_random_below(random, SECTORS_PER_TORN) == 0) {
                part = test_random_below(random, len_bytes);
            }
            memcpy(content->data + at, image->journal->data + op->data_at + (at - op->offset),
                   part);
        }
        at += len_bytes;
    }
}

static void random_content(const struct image *image, const struct file *file,
                           struct content *content, uint64_t *random)
{
    size_t lengths_seen = test_random_below(random, file->pending_count + 1);
    size_t written_end = 0;
    size_t length = file->content.bytes;
    size_t *seen;

    for (size_t i = 0; i < file->pending_count; i++) {
        const struct pending *pending = &file->pending[i];

        if (pending->op->kind == OP_WRITE) {
            written_end = length_after(pending->op, written_end);
        }
        if (pending->durable || i < lengths_seen) {
            length = length_after(pending->op, length);
        }
    }
    seen = draw_sectors(file, written_end / SECTOR_BYTES + 1, random);
    for (size_t i = 0; i < file->pending_count; i++) {
        const struct op *op = file->pending[i].op;

        if (op->kind == OP_RESIZE && i < lengths_seen) {
            content_resize(content, op->offset);
        } else if (op->kind == OP_WRITE) {
            apply_write_randomly(content, &file->pending[i], i, seen, image, random);
        }
    }
    content_resize(content, length);
    free(seen);
}

static void content_of(const struct image *image, const struct file *file, enum cut cut,
                       uint64_t *random, struct content *content)
{
    *content = (struct content){0};
    content_resize(content, file->content.bytes);
    if (file->content.stored_bytes > 0) {
        content_store(content, file->content.stored_bytes);
        memcpy(content->data, file->content.data, content->stored_bytes);
    }
    if (file->pending_count == 0) {
        return;
    }
    if (cut == CUT_RANDOM) {
        random_content(image, file, content, random);
        return;
    }
    for (size_t i = 0; i < file->pending_count; i++) {
        const struct pending *pending = &file->pending[i];

        if (pending->durable || (cut == CUT_KEEPS_ALL && !pending->failed)) {
            content_apply(content, pending->op, image->journal->data);
        }
    }
}

/* Writes a directory entry that is not a directory itself. */
static void put_entry(const struct image *image, uint32_t number, struct outcome *outcome,
                      const char *path)
{
    const mode_t mode = image->journal->files[number].mode;
    struct content content;
    bool good = true;

    if (outcome->paths[number] != NULL) {
        if (link(outcome->paths[number], path) != 0) {
            abort();
        }
        return;
    }
    content_of(image, &image->files[number], outcome->cut, outcome->random, &content);
    if (S_ISREG(mode)) {
        content_save(path, O_CREAT | O_EXCL, mode & ALLPERMS, &content);
    } else if (S_ISLNK(mode)) {
        content_store(&content, content.bytes + 1); /* Terminates the string. */
        good = symlink((const char *)content.data, path) == 0;
    } else {
        good = mknod(path, mode, 0) == 0;
    }
    free(content.data);
    outcome->paths[number] = strdup(path);
    if (!good || outcome->paths[number] == NULL) {
        abort();
    }
}

/* Chooses how many changes of a sequence survive, from `least` to `most`. */
static size_t draw_kept(const struct outcome *outcome, size_t least, size_t most)
{
    if (outcome->cut == CUT_RANDOM) {
        return least + test_random_below(outcome->random, most - least + 1);
    }
    return outcome->cut == CUT_LOSES_ALL ? least : most;
}

/* Chooses a prefix of the directory's changes that has exactly the moves that survive. */
static size_t draw_dir_changes(const struct file *dir, const struct outcome *outcome)
{
    size_t least = 0;
    size_t most = 0;

    while (most < dir->pending_count && dir->pending[most].op->move <= outcome->moves) {
        if (dir->pending[most++].op->move != 0) {
            least = most;
        }
    }
    return draw_kept(outcome, least, most);
}

static void put_dir(const struct image *image, uint32_t number, struct outcome *outcome,
                    const char *path)
{
    const struct file *dir = &image->files[number];
    size_t kept = draw_dir_changes(dir, outcome);
    struct names names = {0};

    if (mkdir(path, image->journal->files[number].mode & ALLPERMS) != 0 && errno != EEXIST) {
        abort();
    }
    for (size_t i = 0; i < dir->names.count; i++) {
        names_put(&names, dir->names.list[i].name, dir->names.list[i].file);
    }
    for (size_t i = 0; i < kept; i++) {
        names_apply(&names, dir->pending[i].op);
    }
    for (size_t i = 0; i < names.count; i++) {
        const struct file *file = &image->files[names.list[i].file];
        char below[2 * JOURNAL_PATH_BYTES];

        (void)snprintf(below, sizeof(below), "%s/%s", path, names.list[i].name);
        if (file->is_dir) {
            put_dir(image, names.list[i].file, outcome, below);
        } else {
            put_entry(image, names.list[i].file, outcome, below);
        }
    }
    free(names.list);
}

void image_cut(struct image *image, enum cut cut, uint64_t *random, const char *path)
{
    const size_t count = image->journal->file_count;
    struct outcome outcome = {.cut = cut, .random = random, .paths = calloc(count, sizeof(char *))};

    if (outcome.paths == NULL) {
        abort();
    }
    outcome.moves = (uint32_t)draw_kept(&outcome, image->durable_moves, image->moves);
    put_dir(image, 0, &outcome, path);
    for (size_t i = 0; i < count; i++) {
        free(outcome.paths[i]);
    }
    free(outcome.paths);
}

void image_reread(struct image *image, uint32_t file, const char *path)
{
    struct content content;

    while (image_advance(image)) {
        ;
    }
    content_of(image, &image->files[file], CUT_KEEPS_ALL, NULL, &content);
    content_save(path, O_TRUNC, 0, &content);
    free(content.data);
}

/* ---- initial state ---- */

static void load_dir(struct image *image, uint32_t number, const char *path)
{
    DIR *dir = opendir(path);
    const struct dirent *entry;

    if (dir == NULL) {
        abort();
    }
    image->files[number].is_dir = true;
    while ((entry = readdir(dir)) != NULL) {
        char below[2 * JOURNAL_PATH_BYTES];
        struct stat st;
        uint32_t file;

        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0) {
            continue;
        }
        if (fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
            abort();
        }
        if (!journal_find(image->journal, st.st_dev, st.st_ino, &file)) {
            file = journal_register_file(image->journal, st.st_dev, st.st_ino, S_ISDIR(st.st_mode));
        }
        image->journal->files[file].mode = st.st_mode;
        names_put(&image->files[number].names, entry->d_name, file);
        (void)snprintf(below, sizeof(below), "%s/%s", path, entry->d_name);
        if (S_ISDIR(st.st_mode)) {
            load_dir(image, file, below);
        } else if (S_ISREG(st.st_mode)) {
            content_load(&image->files[file].content, below, (size_t)st.st_size);
        } else if (S_ISLNK(st.st_mode)) {
            content_load_link(&image->files[file].content, below, (size_t)st.st_size);
        }
    }
    (void)closedir(dir);
}

struct image *image_create(struct journal *journal, bool has_atomic_sectors)
{
    struct image *image = calloc(1, sizeof(*image));

    if (image == NULL ||
        (image->files = calloc(JOURNAL_FILES_MAX, sizeof(*image->files))) == NULL) {
        abort();
    }
    image->journal = journal;
    image->has_atomic_sectors = has_atomic_sectors;
    image->tried = journal->tried;
    image->acked = journal->acked;
    load_dir(image, 0, journal->root);
    return image;
}

void image_destroy(struct image *image)
{
    for (size_t i = 0; i < JOURNAL_FILES_MAX; i++) {
        free(image->files[i].content.data);
        free(image->files[i].names.list);
        free(image->files[i].pending);
    }
    free(image->files);
    free(image);
}
