/*
 * Runs the log corruption tests with the RocksDB engine.
 */
#define FIXTURE_STORAGE  MS_STORAGE_ROCKSDB
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_WAL

#include "tests/unit/storaged/node/corruption_test.c" /* NOLINT(bugprone-suspicious-include) */
