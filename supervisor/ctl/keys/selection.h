/*
 * A selection is a set of keys: one key, a prefix, some patterns, or a Kubernetes namespace. This
 * module performs no I/O.
 *
 * A pattern matches a key and everything below it, as a path does. `*` stands for any bytes except
 * a slash. So "/a" matches "/a" and "/a/b" but not "/ab", and "/a/" matches only "/a/b" of these.
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_SELECTION_H
#define METASTORE_SUPERVISOR_CTL_KEYS_SELECTION_H

#include "common/base/clock.h"
#include "supervisor/ctl/client/query.h"
#include "supervisor/ctl/client/record.h"

/* To select a whole range, set `range` and zero the rest. All strings are borrowed. */
struct selection {
    struct query range; /* It contains all selected keys. */
    char *const *patterns;
    size_t pattern_count;
    const char *namespace_name;
    struct records namespaces; /* The keys of the Kubernetes namespaces that it names. Owned. */
};

/* Returns true if a pattern matches a key. */
bool selection_matches(const char *pattern, struct ms_bytes key);

/*
 * Selects the keys that match any of the patterns, or all keys if there is none. Returns MS_EUSAGE
 * for a pattern that is empty or misleading, or MS_ENOMEM.
 */
int selection_of_patterns(struct selection *out, char *const *patterns, size_t count,
                          struct ms_err *err);

/*
 * Selects a namespace and its objects below `root`, the --etcd-prefix of kube-apiserver. Returns
 * MS_EUSAGE if no namespace can have that name, or MS_ENOMEM.
 */
int selection_of_namespace(struct selection *out, const char *root, const char *name,
                           struct ms_err *err);

/* Returns true if the key is selected. */
bool selection_has(const struct selection *selection, struct ms_bytes key);

/* Returns true if the key is one of selection->namespaces. */
bool selection_names_namespace(const struct selection *selection, struct ms_bytes key);

/* Returns true if a version is of a named namespace whose deletion has begun. */
bool selection_is_terminating(const struct selection *selection, const struct record *version);

/*
 * Returns true if a version is terminating, or if the selection is a namespace and the version is
 * of an object that only waits for a finalizer or a grace period.
 */
bool selection_awaits_deletion(const struct selection *selection, const struct record *version);

/* If a value is a Kubernetes object whose deletion has begun, writes when, and returns true. */
bool selection_read_deletion_time(struct ms_bytes value, char out[static MS_CLOCK_TIME_BYTES]);

/* Frees the selection, even after an error. */
void selection_fini(struct selection *selection);

#endif
