/*
 * The query with which an engine lists the changes in its history, without loading their values.
 */
#ifndef METASTORE_COMMON_KV_HISTORY_H
#define METASTORE_COMMON_KV_HISTORY_H

#include "common/kv/kv.h"

/*
 * Selects the changes in [from, before). Of each visited change, only the key, mod_revision, sub
 * and the tombstone flag are valid.
 */
struct ms_change_query {
    struct ms_history_pos from;
    struct ms_history_pos before; /* the visitor may lower this while the query runs */
    /*
     * If NULL, the changes of all keys are visited in order, and the query fails with MS_ECOMPACTED
     * if `from` is compacted.
     *
     * Otherwise the engine uses its index by key, and visits the changes of the keys between
     * keys->from and keys->to in any order. The caller must know that `from` is not compacted. So
     * that the visitor can limit the work, it may also be given changes outside [from, before), and
     * is given at least one for each key.
     */
    const struct ms_scan *keys;
};

/* Returns the position of a version in the history. */
static inline struct ms_history_pos ms_history_pos_of(const struct ms_kv *kv)
{
    return (struct ms_history_pos){kv->mod_revision, kv->sub};
}

/* Returns true if `a` is earlier in the history than `b`. */
static inline bool ms_history_precedes(struct ms_history_pos a, struct ms_history_pos b)
{
    return a.revision != b.revision ? a.revision < b.revision : a.sub < b.sub;
}

#endif
