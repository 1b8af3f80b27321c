/*
 * Runs the tests of corrupt logs with the RocksDB engine and the RocksDB log store.
 */
#define FIXTURE_STORAGE  MS_STORAGE_ROCKSDB
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_ROCKSDB
#define WITHOUT_WAL_TESTS

#include "tests/unit/storaged/node/corrupt_log_test.c" /* NOLINT(bugprone-suspicious-include) */
