/*
 * Generates protobuf file descriptors from messages.def and calls.def, for gRPC server reflection.
 *
 * There is one .proto file per package, named as in the upstream project. Descriptors are built on
 * demand, because reflection requests are rare and take only a few hundred microseconds.
 */
#ifndef METASTORE_APID_V3_CODEC_DESCRIPTOR_H
#define METASTORE_APID_V3_CODEC_DESCRIPTOR_H

#include "common/v3/arena.h"
#include "common/v3/messages.h"

struct v3_file {
    const char *name;
    const char *package;
    const char *dependencies[3]; /* Names of the imported files, terminated by NULL. */
};

/* Returns the .proto file called `name`, or NULL if there is none. */
const struct v3_file *v3_file_by_name(struct ms_bytes name);

/*
 * Returns the file that defines a fully qualified service, method, message or enum, or NULL if
 * there is none.
 */
const struct v3_file *v3_file_by_symbol(struct ms_bytes symbol);

/* Builds the descriptor of `file` in the arena. Returns false if the arena is full. */
bool v3_file_describe(const struct v3_file *file, struct v3_arena *arena,
                      struct v3_file_descriptor *out);

/*
 * Appends a struct v3_reflected_service for every service to `services`. Returns false if the arena
 * is full.
 */
bool v3_services_list(struct v3_arena *arena, struct v3_list *services);

#endif
