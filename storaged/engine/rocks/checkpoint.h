/*
 * Installs the files of a RocksDB checkpoint, which is a copy of a database that consists
 * of hard links. A member that installs these files neither parses nor sorts the data.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_CHECKPOINT_H
#define METASTORE_STORAGED_ENGINE_ROCKS_CHECKPOINT_H

#include "storaged/engine/engine.h"

/* Name of the checkpoint that is being created, in the directory that holds the databases. */
#define ROCKS_CHECKPOINT_DIR "checkpoint"

/* Removes a checkpoint, even an unfinished one. A missing one is not an error. Returns MS_EIO. */
int rocks_checkpoint_remove(const char *directory, struct ms_err *err);

/* Replaces the files of a closed database. */
struct rocks_checkpoint_writer;

/*
 * Durably marks the database in `directory` as incomplete, and deletes its files. This and the
 * next two functions return MS_EIO or MS_ENOSPC on failure, and this one also MS_ENOMEM.
 */
int rocks_checkpoint_writer_create(const char *directory, struct rocks_checkpoint_writer **out,
                                   struct ms_err *err);

/* Appends to a file, as engine_sink.file does. */
int rocks_checkpoint_writer_append(struct rocks_checkpoint_writer *writer, const char *name,
                                   const uint8_t *data, size_t len_bytes, struct ms_err *err);

/* Makes all files durable, and then marks the database as complete. */
int rocks_checkpoint_writer_finish(struct rocks_checkpoint_writer *writer, struct ms_err *err);

/* Returns the writer's directory. The string is valid until the writer is destroyed. */
const char *rocks_checkpoint_writer_directory(const struct rocks_checkpoint_writer *writer);

/* Frees the writer. Accepts NULL. */
void rocks_checkpoint_writer_destroy(struct rocks_checkpoint_writer *writer);

/* Returns true if a writer has begun to replace the files in `directory`, but did not finish. */
bool rocks_checkpoint_is_incomplete(const char *directory);

#endif
