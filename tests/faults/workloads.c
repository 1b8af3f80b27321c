/*
 * The list of all workloads.
 */
#include "tests/faults/engine_work.h"
#include "tests/faults/identity_work.h"
#include "tests/faults/log_work.h"
#include "tests/faults/memory_work.h"
#include "tests/faults/node_work.h"
#include "tests/faults/received_work.h"
#include "tests/faults/snapshot_work.h"
#include "tests/faults/trash_work.h"

/* The workloads run in parallel, so they are ordered by running time, longest first. */
// clang-format off
const struct workload *const workloads[] = {
    &node_work,
#if MS_ROCKSDB
    &rocks_engine_work,
    &rocks_log_work,
    &rocks_in_place_work,
    &rocks_checkpoint_work,
#endif
    &wal_direct_work,
    &wal_synced_work,
    &snapshot_work,
    &received_work,
    &large_snapshot_work,
    &memory_work,
    &identity_work,
    &trash_work,
};
// clang-format on

const size_t workload_count = sizeof(workloads) / sizeof(workloads[0]);
