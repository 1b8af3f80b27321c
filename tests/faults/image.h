/*
 * A model of the disk, called an image. The model replays a journal of file operations (see
 * journal.h) and produces the directories that a power cut could leave.
 *
 * The model gives only the guarantees of POSIX, plus one more: a directory's changes reach the disk
 * in order. The rules are:
 *
 *   - File data is durable once an fsync of the file has returned, or if the write was
 *     synchronous. Until then, each sector independently holds any version written since the
 *     last fsync. Unless the image has atomic sectors, a sector can also be partly written.
 *   - A file's length becomes durable in the same way, but is kept or lost independently of
 *     the data. Missing data reads as zeros.
 *   - Created, renamed and removed names are durable once an fsync of the directory has
 *     returned. Until then, any prefix of the directory's changes may survive, whether or not
 *     the named files are durable.
 *   - A move between directories survives in both or in neither. Moves reach the disk in order.
 *   - The operation in progress may have taken effect fully, partially or not at all.
 */
#ifndef METASTORE_TESTS_FAULTS_IMAGE_H
#define METASTORE_TESTS_FAULTS_IMAGE_H

#include <stdint.h>

#include "tests/faults/journal.h"

struct image;

/* What happens to unsynced changes in a power cut. */
enum cut {
    CUT_LOSES_ALL, /* All unsynced changes are lost. */
    CUT_KEEPS_ALL, /* All changes survive, as if only the process had died. */
    CUT_RANDOM,    /* A random outcome that the model allows. */
};

/*
 * Creates a disk model (image) from the current content of the directory journal->root, treating
 * all of that content as durable. Registers the existing files in the journal.
 */
struct image *image_create(struct journal *journal, bool has_atomic_sectors);

/* Frees the disk model. */
void image_destroy(struct image *image);

/* Replays the journal's next operation. Returns false at the end of the journal. */
bool image_advance(struct image *image);

/* Returns the number of journal operations replayed so far. */
size_t image_position(const struct image *image);

/*
 * Returns the number of the last workload step that was started in the part of the journal replayed
 * so far.
 */
uint64_t image_tried(const struct image *image);

/*
 * Returns the number of the last workload step that was acknowledged in the part of the journal
 * replayed so far.
 */
uint64_t image_acked(const struct image *image);

/*
 * Simulates a power cut during the last replayed file operation, and writes the surviving files to
 * the directory `path`, which must be empty or missing. *random is the state of the random number
 * generator.
 */
void image_cut(struct image *image, enum cut cut, uint64_t *random, const char *path);

/*
 * Replays the remaining recorded file operations. The last one must be an OP_REREAD for `file`.
 * Then rewrites the file at `path`, omitting the writes that were lost when an fsync failed.
 */
void image_reread(struct image *image, uint32_t file, const char *path);

#endif
