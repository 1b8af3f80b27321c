/*
 * Runs the tests in unreadable_log_test.c.
 * Here the state is stored in RocksDB, and the log in a WAL.
 */
#define TESTS_ON_DISK
#define TESTS_WITH_WAL
#define FIXTURE_STORAGE  MS_STORAGE_ROCKSDB
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_WAL

#include "tests/unit/storaged/node/unreadable_log_test.c" /* NOLINT(bugprone-suspicious-include) */
