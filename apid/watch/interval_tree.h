/*
 * ranges: finds all ranges that a key lies in.
 *
 * A binary tree by the ranges' first keys, in which every node knows the greatest end below it; it
 * is balanced by random priorities (treap: Aragon and Seidel, FOCS 1989). A node is part of the
 * thing that is found.
 */
#ifndef METASTORE_APID_WATCH_INTERVAL_TREE_H
#define METASTORE_APID_WATCH_INTERVAL_TREE_H

#include <stdint.h>

#include "common/kv/op.h"

struct interval_tree_node {
    struct ms_key_range
        range; /* not of a single key; borrowed as long as the node is in the tree */
    /* ---- the tree's ---- */
    struct interval_tree_node *left;
    struct interval_tree_node *right;
    const struct interval_tree_node *furthest; /* whose range ends last, of this one and those below */
    uint64_t priority;
};

struct interval_tree {
    struct interval_tree_node *root;
    uint64_t random;
};

/* seed: something that clients cannot guess. */
void interval_tree_init(struct interval_tree *tree, uint64_t seed);

void interval_tree_add(struct interval_tree *tree, struct interval_tree_node *node);
void interval_tree_remove(struct interval_tree *tree, struct interval_tree_node *node);

/*
 * Calls visit for each range that has the key, until it returns false. It must not change the tree.
 * False: visit ended it.
 */
bool interval_tree_find(const struct interval_tree *tree, const uint8_t *key, size_t key_bytes,
                 bool (*visit)(void *ctx, struct interval_tree_node *node), void *ctx);

#endif
