/*
 * Encodes the health report that a member sends to the other members (raftd/reports/members.h).
 *
 * A report is a sequence of fields. Each field is a 1-byte tag, a 1-byte length and that many
 * bytes. Numbers are little-endian.
 *
 *   tag  size  value
 *     1     8  the highest index that the sender knows to be committed
 *     2     8  the applied index
 *     3     8  the size of the store in bytes
 *     4     8  the problems, as a bit set of enum ms_problem
 *     5     8  1 if the sender is the leader
 *     6     .  the release version, in printable ASCII without spaces
 *     7     .  the placement in the sender's options (common/node/placement.h)
 *     8     8  1 if the sender could not win an election
 *     9    16  a peer's id, and the round-trip time to it in microseconds; once for each peer
 *    10     8  a hash of the ids of the voters
 *    11     8  the voters that the sender confirms or reaches, as a bit set
 *    12     8  the sender's Unix time in milliseconds
 *    13   104  the running hash: the numbers of struct ms_running_hash, in their order
 *    14     8  the format of the RocksDB checkpoints that the sender writes and reads
 *    15    80  the signals of slowness: the numbers of struct ms_slow_signals, in their order
 *    16     .  the client with the most slow requests, in printable ASCII
 *    17     .  the prefix with the most slow requests, in printable ASCII
 *    18    16  why the leader waits: the numbers of struct ms_member_wait, in their order
 *    19     8  the voters to which the sender's link is blocked, as a bit set
 *    20     8  1 if the sender is the leader, and cannot commit
 *
 * A receiver skips unknown tags and treats a missing field as zero or empty. A later release can
 * therefore add fields without a new cluster version. Never reuse a tag.
 */
#ifndef METASTORE_RAFTD_REPORTS_CODEC_H
#define METASTORE_RAFTD_REPORTS_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "common/status/member_health.h"

/* Maximum size of a report that this release encodes. */
#define REPORT_CODEC_BYTES_MAX                                                              \
    (12 * (2 + 8) + 2 + MS_RELEASE_VERSION_BYTES + 2 + MS_PLACEMENT_BYTES_MAX +             \
     (MS_ROUND_TRIPS_MAX + 1) * (2 + 16) + 2 + sizeof(struct ms_running_hash) + 2 + 2 + 2 + \
     sizeof(struct ms_slow_facts))

/* Encodes a report and returns its size in bytes. */
size_t report_codec_encode(const struct ms_member_report *report,
                           uint8_t dst[static REPORT_CODEC_BYTES_MAX]);

/*
 * Decodes a report. Unknown problems become MS_PROBLEM_OTHER, and a long version is truncated.
 * Returns MS_EPROTO, and leaves *out unchanged, if the report is malformed.
 */
int report_codec_decode(const uint8_t *data, size_t len_bytes, struct ms_member_report *out);

#endif
