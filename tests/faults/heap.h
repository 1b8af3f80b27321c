/*
 * Counts the allocations of the code under test and injects allocation failures (CALL_ALLOC in
 * journal.h).
 */
#ifndef METASTORE_TESTS_FAULTS_HEAP_H
#define METASTORE_TESTS_FAULTS_HEAP_H

/* Returns the number of allocations that have not been freed. */
long long heap_live(void);

#endif
