/*
 * Runs the tests in unreadable_log_test.c.
 * Here both the state and the log are stored in RocksDB.
 */
#define TESTS_ON_DISK
#define FIXTURE_STORAGE  MS_STORAGE_ROCKSDB
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_ROCKSDB

#include "tests/unit/storaged/node/unreadable_log_test.c" /* NOLINT(bugprone-suspicious-include) */
