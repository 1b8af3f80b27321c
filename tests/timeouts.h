/*
 * patience: how long a test waits for an event before it says that there is none.
 *
 * Not a measure of speed: the machine may be busy with everything else that runs on it.
 */
#ifndef METASTORE_TESTS_TIMEOUTS_H
#define METASTORE_TESTS_TIMEOUTS_H

#define TEST_TIMEOUT_MS 60000

#endif
