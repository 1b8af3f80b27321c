/*
 * The skeleton of a large Range or Txn response: its complete encoding, except for the keys.
 *
 * The skeleton has one gap for each range that returns keys. Sending the skeleton with its gaps
 * filled gives the same bytes as encoding the whole response at once. The protobuf length prefixes
 * in the skeleton therefore count the bytes that will fill the gaps.
 */
#ifndef METASTORE_APID_V3_SERVICES_SKELETON_H
#define METASTORE_APID_V3_SERVICES_SKELETON_H

#include "apid/v3/services/pager.h"

/* A position in the encoded response at which the keys of one range will be inserted. */
struct skeleton_gap {
    size_t offset; /* Position of the gap in the skeleton's text. */
    const struct ms_op *range;
    struct ms_outline outline;
};

/*
 * The encoded response without its keys. A zeroed struct is empty. The memory that it points to
 * belongs to the call's arena.
 */
struct skeleton {
    struct ms_bytes text;
    struct skeleton_gap *gaps; /* The gaps, ordered by offset. */
    size_t gap_count;
};

/*
 * Builds the skeleton of the response to the call's operation, from the operation's outline. For
 * gRPC, the skeleton starts with the message prefix. Passes each range to pager_add_range().
 * Returns an error if the response would exceed the size limit of a gRPC message.
 */
enum v3_error skeleton_build(struct rpc *rpc, const struct ms_op_result *outline,
                             struct skeleton *out);

#endif
