/*
 * Interval tree: finds all key ranges that contain a given key.
 *
 * The tree is ordered by range start, and each node records the greatest range end in its subtree.
 * It is balanced with random priorities (a treap; Aragon and Seidel, FOCS 1989). Nodes are embedded
 * in the caller's objects.
 */
#ifndef METASTORE_APID_WATCH_INTERVAL_TREE_H
#define METASTORE_APID_WATCH_INTERVAL_TREE_H

#include <stdint.h>

#include "common/kv/op.h"

struct interval_tree_node {
    struct ms_key_range
        /*
         * The key range, which must have a range end rather than select a single key. Its start and
         * end keys are borrowed while the node is in the tree.
         */
        range;
    /* ---- private to the tree ---- */
    struct interval_tree_node *left;
    struct interval_tree_node *right;
    const struct interval_tree_node *furthest; /* The node in this subtree whose range ends last. */
    uint64_t priority;
};

struct interval_tree {
    struct interval_tree_node *root;
    uint64_t random;
};

/* Initializes an empty tree. The seed must be unpredictable to clients. */
void interval_tree_init(struct interval_tree *tree, uint64_t seed);

/* Inserts a node. The caller must have set node->range. */
void interval_tree_add(struct interval_tree *tree, struct interval_tree_node *node);

/* Removes a node, which must be in the tree. */
void interval_tree_remove(struct interval_tree *tree, struct interval_tree_node *node);

/*
 * Calls `visit` for each range that contains the key. The callback must not modify the tree, and
 * returns false to stop the search. Returns false if the search was stopped.
 */
bool interval_tree_find(const struct interval_tree *tree, const uint8_t *key, size_t key_bytes,
                        bool (*visit)(void *ctx, struct interval_tree_node *node), void *ctx);

#endif
