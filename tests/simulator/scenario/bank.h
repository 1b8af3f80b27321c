/*
 * Transactions and lists over gRPC. Tellers move money between accounts, so every list of the
 * accounts must show the same total. Each transaction also writes a receipt under a new key, which
 * reveals whether it was lost, applied twice, or applied although it was rejected.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_BANK_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_BANK_H

#include <stdint.h>

#include "tests/crash/ledger.h"

enum {
    BANK_TELLERS = 2
};

/* Creates the accounts, and starts the tellers. */
void bank_start(uint64_t random);

/* Waits for the tellers to stop, and returns their BANK_TELLERS ledgers of receipts. */
struct ledger *bank_finish(void);

/*
 * Checks that a restored or promoted node has all writes up to `revision`, and reuses no revision.
 * A restore from a log may renumber the writes that it does not know to be committed.
 */
void bank_check_copy(int host, uint64_t revision, bool may_renumber);

#endif
