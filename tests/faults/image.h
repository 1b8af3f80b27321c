/*
 * image: what the disk holds while operations of a journal go by, and what a power cut makes of it.
 *
 * The model is the weakest that POSIX allows, as far as file systems go that keep a directory's
 * changes in order:
 *
 *   - what was written to a file is durable when a sync of it has returned, or when the write was
 *     its own sync; until then each sector has one of the contents that it had since, whatever
 *     other sectors have, and one sector may be torn in the middle;
 *   - a file's length is durable like its data, but is kept or lost apart from it: what is missing
 *     reads as zeros;
 *   - names that were made, changed or removed are durable when a sync of the directory has
 *     returned; until then the directory is as it was after any of its changes, whether or not the
 *     files that are named are durable;
 *   - the operation that was under way may have been done, or not, or in parts.
 */
#ifndef METASTORE_TESTS_FAULTS_IMAGE_H
#define METASTORE_TESTS_FAULTS_IMAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/faults/journal.h"

struct image;

/* How a power cut goes. */
enum cut {
    CUT_LOSES_ALL, /* nothing that was not synced is there */
    CUT_KEEPS_ALL, /* everything is: as if only the process had died */
    CUT_RANDOM, /* anything that the model allows */
};

/* The disk as journal->root is now, all of it durable; numbers of files go to the journal. */
struct image *image_create(struct journal *journal);
void image_destroy(struct image *image);

/* Takes in the next operation of the journal. False: there is none. */
bool image_advance(struct image *image);

/* How many operations it has taken in, and the steps begun and acknowledged by them. */
size_t image_position(const struct image *image);
uint64_t image_tried(const struct image *image);
uint64_t image_acked(const struct image *image);

/*
 * Makes the directory path, which does not exist, be what a power cut leaves while the last
 * operation that was taken in is under way. *random decides where chance does.
 */
void image_cut(struct image *image, enum cut cut, uint64_t *random, const char *path);

/*
 * Takes in the rest of the journal, which ends with an OP_REREAD of file: its content becomes what
 * the disk has, and what is still to be written. path is the file's.
 */
void image_reread(struct image *image, uint32_t file, const char *path);

#endif
