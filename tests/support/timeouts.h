/*
 * The time that a test waits for an event before failing.
 *
 * The timeout is not a performance requirement. It is long because the machine may be heavily
 * loaded.
 */
#ifndef METASTORE_TESTS_SUPPORT_TIMEOUTS_H
#define METASTORE_TESTS_SUPPORT_TIMEOUTS_H

#define TEST_TIMEOUT_MS 60000

#endif
