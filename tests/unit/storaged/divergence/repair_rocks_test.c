/*
 * Runs the repair tests with both the state and the log in RocksDB.
 */
#define FIXTURE_STORAGE  MS_STORAGE_ROCKSDB
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_ROCKSDB

#include "tests/unit/storaged/divergence/repair_test.c" /* NOLINT(bugprone-suspicious-include) */
