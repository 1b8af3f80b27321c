/*
 * Makes the values readable that kube-apiserver stores as protobuf, or encrypts.
 *
 * All kinds of objects share an envelope and their metadata, whose fields are shown by name. The
 * other fields are shown by number, because only the kind's schema has their names. Protobuf does
 * not tell a nested message from a string, so that is a guess.
 *
 * The texts are UTF-8 without control characters, except for line ends. They end in "..." if they
 * do not fit, and are not terminated.
 */
#ifndef METASTORE_COMMON_KV_KUBERNETES_H
#define METASTORE_COMMON_KV_KUBERNETES_H

#include "common/base/bytes.h"

/* A capacity that is enough to describe any real object of this size. */
#define MS_KUBERNETES_TEXT_BYTES(value_bytes) (8 * (value_bytes) + 1024)

/* Returns true if a value begins like an object in protobuf, or like an encrypted one. */
bool ms_kubernetes_is_object(struct ms_bytes value);

/*
 * Writes all fields in the style of YAML, and returns the length. Returns 0 if the value is not
 * such an object, or is malformed. capacity_bytes must be at least 4. Different objects get
 * different texts, unless they are encrypted: what is left out is followed by a hash.
 */
size_t ms_kubernetes_describe(struct ms_bytes value, char *dst, size_t capacity_bytes);

/* The same for one line with the kind, the name, the deletion time, the owners and the labels. */
size_t ms_kubernetes_summarize(struct ms_bytes value, char *dst, size_t capacity_bytes);

/* If an object's deletion has begun, sets *time_s to that Unix time, and returns true. */
bool ms_kubernetes_deletion_time(struct ms_bytes value, uint64_t *time_s);

#endif
