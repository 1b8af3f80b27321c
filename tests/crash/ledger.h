/*
 * A ledger records the acknowledged writes of one writer in the crash test, so that they can be
 * compared with the store.
 *
 * Each key has one writer, which sends one request at a time. If a write gets no response, the
 * writer never uses that key again. At the end of the test, the key's value shows whether that
 * write was applied. The key's version shows whether any write was applied twice.
 */
#ifndef METASTORE_TESTS_CRASH_LEDGER_H
#define METASTORE_TESTS_CRASH_LEDGER_H

#include <stddef.h>
#include <stdint.h>

struct connection;

struct ledger_key {
    uint64_t value;    /* Last acknowledged value. */
    uint64_t version;  /* Number of acknowledged writes to this key. */
    uint64_t revision; /* Revision of the last acknowledged write. */
    uint64_t unknown;  /* Value of a write that got no response, or 0 if there is none. */
    bool seen;         /* True if ledger_check() found the key in the store. */
};

struct ledger {
    unsigned writer; /* The writer's number, used in key names: /crash/WRITER/NUMBER. */
    struct ledger_key *keys;
    size_t count;
    size_t capacity;
};

struct ledger_totals {
    uint64_t keys;
    uint64_t acknowledged;
    uint64_t unknown;
    uint64_t unknown_applied;
    uint64_t versions; /* Sum of all key versions, which is the number of applied writes. */
    uint64_t errors;
};

/* Initializes an empty ledger for the given writer. */
void ledger_init(struct ledger *ledger, unsigned writer);

/* Frees the ledger's keys. */
void ledger_fini(struct ledger *ledger);

/*
 * Adds a ledger entry for a key that has not been written yet. The returned pointer is valid until
 * the next ledger_add().
 */
struct ledger_key *ledger_add(struct ledger *ledger);

/* Formats the URL path of the ledger's key with array index `position`. */
void ledger_path(const struct ledger *ledger, size_t position, char *dst, size_t dst_bytes);

/*
 * Lists all keys from the store and compares them with the ledgers. Prints the first few mismatches
 * and adds the counts to *totals, which the caller must zero first.
 */
void ledger_check(struct ledger *ledgers, size_t ledger_count, struct connection *connection,
                  struct ledger_totals *totals);

#endif
