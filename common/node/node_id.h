/*
 * Member ids: their range, their text forms, and how the cluster chooses one for a new member.
 */
#ifndef METASTORE_COMMON_NODE_NODE_ID_H
#define METASTORE_COMMON_NODE_NODE_ID_H

#include <stdint.h>

#include "common/base/types.h"

/* The highest member id. The Raft core reserves the two numbers above it. */
#define MS_NODE_ID_MAX (UINT64_MAX - 2)

/*
 * Returns a random id. Its hexadecimal form contains a letter, so ms_node_id_parse() accepts both
 * forms of the id without a prefix.
 */
node_id ms_node_id_generate(void);

/*
 * Like ms_node_id_generate(), for the member that replaces `predecessor`. The low 40 bits are a
 * hash of the other bits and of `predecessor`. The membership thus records who replaces whom, in a
 * form that every release stores. The hash must never change.
 */
node_id ms_node_id_generate_successor(node_id predecessor);

/*
 * Returns true for every id from ms_node_id_generate_successor(), even if its predecessor is not
 * known any more, and for none from ms_node_id_generate(). An id of other origin may give either.
 */
bool ms_node_id_is_successor(node_id id);

/* Returns true if `id` records that its member replaces `predecessor`. */
bool ms_node_id_succeeds(node_id id, node_id predecessor);

/*
 * Parses an id. It is decimal if it has only decimal digits. Otherwise it is hexadecimal, as
 * etcdctl prints it, and may start with "0x". Returns false, leaving *out unchanged, unless the id
 * is between 1 and MS_NODE_ID_MAX.
 */
bool ms_node_id_parse(const char *text, node_id *out);

#endif
