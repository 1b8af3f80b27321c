/*
 * Interval tree, implemented as a treap. The recursion depth equals the tree height, which is
 * logarithmic in expectation.
 */
#include "apid/watch/interval_tree.h"

void interval_tree_init(struct interval_tree *tree, uint64_t seed)
{
    *tree = (struct interval_tree){.random = seed | 1};
}

/* Returns the next xorshift64* random number (Vigna, ACM TOMS 2016). */
static uint64_t next_random(struct interval_tree *tree)
{
    tree->random ^= tree->random >> 12;
    tree->random ^= tree->random << 25;
    tree->random ^= tree->random >> 27;
    return tree->random * UINT64_C(2685821657736338717);
}

/* Orders nodes by range start. Ties are broken by node address, so the order is total. */
static bool is_before(const struct interval_tree_node *a, const struct interval_tree_node *b)
{
    const int order =
        ms_key_compare(a->range.key, a->range.key_bytes, b->range.key, b->range.key_bytes);

    return order != 0 ? order < 0 : a < b;
}

static bool ends_later(const struct ms_key_range *a, const struct ms_key_range *b)
{
    if (ms_key_range_is_open(a) || ms_key_range_is_open(b)) {
        return !ms_key_range_is_open(b);
    }
    return ms_key_compare(a->end, a->end_bytes, b->end, b->end_bytes) > 0;
}

/*
 * Recomputes node->furthest, the node in this subtree whose range ends last, from the node's
 * children.
 */
static void update(struct interval_tree_node *node)
{
    const struct interval_tree_node *const children[] = {node->left, node->right};

    node->furthest = node;
    for (int i = 0; i < 2; i++) {
        if (children[i] != NULL &&
            ends_later(&children[i]->furthest->range, &node->furthest->range)) {
            node->furthest = children[i]->furthest;
        }
    }
}

/* Splits a tree into the nodes that sort before `node` and the nodes that sort after it. */
static void split(struct interval_tree_node *tree, const struct interval_tree_node *node,
                  struct interval_tree_node **before, struct interval_tree_node **after)
{
    if (tree == NULL) {
        *before = NULL;
        *after = NULL;
        return;
    }
    if (is_before(tree, node)) {
        split(tree->right, node, &tree->right, after);
        *before = tree;
    } else {
        split(tree->left, node, before, &tree->left);
        *after = tree;
    }
    update(tree);
}

/* Merges two trees. Every node in `before` must sort before every node in `after`. */
static struct interval_tree_node *join(struct interval_tree_node *before,
                                       struct interval_tree_node *after)
{
    if (before == NULL || after == NULL) {
        return before != NULL ? before : after;
    }
    if (before->priority > after->priority) {
        before->right = join(before->right, after);
        update(before);
        return before;
    }
    after->left = join(before, after->left);
    update(after);
    return after;
}

static struct interval_tree_node *add(struct interval_tree_node *tree,
                                      struct interval_tree_node *node)
{
    if (tree == NULL || node->priority > tree->priority) {
        split(tree, node, &node->left, &node->right);
        update(node);
        return node;
    }
    if (is_before(node, tree)) {
        tree->left = add(tree->left, node);
    } else {
        tree->right = add(tree->right, node);
    }
    update(tree);
    return tree;
}

static struct interval_tree_node *remove_node(struct interval_tree_node *tree,
                                              const struct interval_tree_node *node)
{
    if (tree == node) {
        return join(tree->left, tree->right);
    }
    if (is_before(node, tree)) {
        tree->left = remove_node(tree->left, node);
    } else {
        tree->right = remove_node(tree->right, node);
    }
    update(tree);
    return tree;
}

void interval_tree_add(struct interval_tree *tree, struct interval_tree_node *node)
{
    node->priority = next_random(tree);
    tree->root = add(tree->root, node);
}

void interval_tree_remove(struct interval_tree *tree, struct interval_tree_node *node)
{
    tree->root = remove_node(tree->root, node);
}

struct search {
    const uint8_t *key;
    size_t key_bytes;
    bool (*visit)(void *ctx, struct interval_tree_node *node);
    void *ctx;
};

static bool find(struct interval_tree_node *tree, const struct search *search)
{
    const struct ms_key_range *furthest;

    if (tree == NULL) {
        return true;
    }
    furthest = &tree->furthest->range;
    if (!ms_key_range_is_open(furthest) &&
        ms_key_compare(furthest->end, furthest->end_bytes, search->key, search->key_bytes) <= 0) {
        return true; /* Every range in this subtree ends before the key. */
    }
    if (!find(tree->left, search)) {
        return false;
    }
    if (ms_key_compare(tree->range.key, tree->range.key_bytes, search->key, search->key_bytes) >
        0) {
        return true; /* This range and all ranges in the right subtree start after the key. */
    }
    if (ms_key_range_has(&tree->range, search->key, search->key_bytes) &&
        !search->visit(search->ctx, tree)) {
        return false;
    }
    return find(tree->right, search);
}

bool interval_tree_find(const struct interval_tree *tree, const uint8_t *key, size_t key_bytes,
                        bool (*visit)(void *ctx, struct interval_tree_node *node), void *ctx)
{
    const struct search search = {.key = key, .key_bytes = key_bytes, .visit = visit, .ctx = ctx};

    return find(tree->root, &search);
}
