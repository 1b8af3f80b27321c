/*
 * Runs the tests in loadable_test.c, which cover a corrupt state. Here both the state and the
 * log are stored in RocksDB.
 */
#define TESTS_ON_DISK
#define FIXTURE_STORAGE  MS_STORAGE_ROCKSDB
#define FIXTURE_RAFT_LOG MS_RAFT_LOG_ROCKSDB

#include "tests/unit/storaged/node/loadable_test.c" /* NOLINT(bugprone-suspicious-include) */
