/*
 * A deterministic script of numbered steps to run on a log store, for tests that kill the writer at
 * an arbitrary moment. The store's contents show which step was reached. The functions return
 * errors instead of asserting.
 *
 * Each step either appends a few entries or installs a snapshot, and writes a hard state whose
 * commit index is the step number. Some appends overwrite entries of an older term or add a
 * configuration. After some steps, the script records a snapshot in the log and compacts the log.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_LOG_SCRIPT_H
#define METASTORE_TESTS_UNIT_STORAGED_LOG_SCRIPT_H

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "storaged/log/store.h"

#define LOG_SCRIPT_ENTRIES_MAX   8192
#define LOG_SCRIPT_CONF_BYTES    100
#define LOG_SCRIPT_MESSAGE_BYTES 200

struct log_script {
    uint64_t step;
    raft_term term;
    raft_index last_index;
    /*
     * The log's snapshot index in the current step of the test script, before the step calls
     * log_script_snapshot().
     */
    raft_index snapshot_index;
    /* Snapshot index after log_script_snapshot(). Most steps leave it unchanged. */
    raft_index next_snapshot_index;
    /*
     * First index of the log before log_script_snapshot() runs. In some script steps, that function
     * compacts the log, which then starts at compacted_first.
     */
    raft_index first_index;
    raft_index compacted_first;
    raft_term terms[LOG_SCRIPT_ENTRIES_MAX];
    bool has_conf[LOG_SCRIPT_ENTRIES_MAX];

    /*
     * The following fields describe what the current script step does. log_script_next() sets them.
     */
    raft_index first;
    /* Number of entries to append. 0 means that a snapshot is installed at last_index. */
    unsigned count;
    bool conf; /* True if the script step also stores a cluster configuration for its last entry. */
};

/* Returns the byte at offset `at` of the test data. */
static inline uint8_t log_script_byte(size_t at)
{
    return (uint8_t)(at * 31 + (at >> 8));
}

/* Returns the test data for the entry or configuration at `index`. */
static inline const uint8_t *log_script_data(raft_index index)
{
    static uint8_t data[4096];

    if (data[1] == 0) {
        for (size_t i = 0; i < sizeof(data); i++) {
            data[i] = log_script_byte(i);
        }
    }
    return data + index % 256;
}

/* Returns the data length of the entry (index, term). */
static inline uint32_t log_script_bytes(raft_index index, raft_term term)
{
    return (uint32_t)((index * 37 + term * 101) % (index % 16 == 0 ? 3000 : 90));
}

/* Resets the script to the state before its first step. */
static inline void log_script_init(struct log_script *script)
{
    memset(script, 0, sizeof(*script));
    script->term = 1;
    script->first_index = 1;
    script->compacted_first = 1;
}

/* Advances the script to its next step, whose number is then in script->step. */
static inline void log_script_next(struct log_script *script)
{
    script->step++;
    script->first = script->last_index + 1;
    script->snapshot_index = script->next_snapshot_index;
    script->first_index = script->compacted_first;
    script->conf = false;
    script->count = 0;
    if (script->step % 13 == 0) {
        script->term++;
        script->last_index += 5;
        script->terms[script->last_index] = script->term;
        script->snapshot_index = script->last_index;
        script->next_snapshot_index = script->last_index;
        script->first_index = script->last_index + 1;
        script->compacted_first = script->first_index;
        memset(script->has_conf, 0, sizeof(script->has_conf));
        script->has_conf[script->last_index] = true;
        return;
    }
    if (script->step % 10 == 0 && script->last_index > script->snapshot_index + 2) {
        script->term++;
        script->first -= 2;
        memset(script->has_conf + script->first, 0,
               (LOG_SCRIPT_ENTRIES_MAX - script->first) * sizeof(script->has_conf[0]));
    }
    script->count = 1 + (unsigned)(script->step % 4);
    for (unsigned i = 0; i < script->count; i++) {
        script->terms[script->first + i] = script->term;
    }
    script->last_index = script->first + script->count - 1;
    script->conf = script->step % 5 == 0;
    if (script->conf) {
        script->has_conf[script->last_index] = true;
    }
    if (script->step % 7 == 0) {
        script->next_snapshot_index = script->last_index - 1;
        if (script->next_snapshot_index > 10 &&
            script->next_snapshot_index - 10 >= script->first_index) {
            script->compacted_first = script->next_snapshot_index - 10 + 1;
        }
    }
}

/* Returns true if the script's tables have space for another step. */
static inline bool log_script_has_next(const struct log_script *script)
{
    return script->last_index + 16 < LOG_SCRIPT_ENTRIES_MAX;
}

/*
 * Waits for a sign that the log store might have disk space again. Returns false if the wait takes
 * too long.
 */
static inline bool log_script_wait(struct log_store *store, unsigned *waits)
{
    struct pollfd wait = {.fd = log_store_event_fd(store), .events = POLLIN};

    if ((*waits)++ == 20) {
        return false;
    }
    if (poll(&wait, 1, 1000) != 1) {
        /* If the disk is not full, the next segment is still being prepared. */
        return log_store_space(store, NULL) == MS_LOG_SPACE_OK;
    }
    log_store_service(store);
    return *waits < 4 || log_store_space(store, NULL) == MS_LOG_SPACE_OK;
}

/* Performs a script step that installs a snapshot, retrying while the disk is full. */
static inline int log_script_install(struct log_store *store, const struct log_script *script,
                                     const struct ms_hard_state *hard_state, struct ms_err *err)
{
    const struct log_store_install install = {.index = script->last_index,
                                              .term = script->term,
                                              .hard_state = *hard_state,
                                              .conf = log_script_data(script->last_index),
                                              .conf_bytes = LOG_SCRIPT_CONF_BYTES};
    unsigned waits = 0;
    int rc;

    do {
        rc = log_store_install(store, &install, err);
    } while (rc == MS_EAGAIN && log_script_wait(store, &waits));
    return rc;
}

/* Performs the current script step and makes its writes durable. Returns the log store's status. */
static inline int log_script_do(struct log_store *store, const struct log_script *script,
                                struct ms_err *err)
{
    const struct ms_hard_state hard_state = {.term = script->term, .commit = script->step};
    struct log_entry entries[4];
    unsigned waits = 0;
    int rc;

    if (script->count == 0) {
        return log_script_install(store, script, &hard_state, err);
    }
    for (unsigned i = 0; i < script->count; i++) {
        raft_index index = script->first + i;

        entries[i] = (struct log_entry){.index = index,
                                        .term = script->term,
                                        .data = log_script_data(index),
                                        .data_bytes = log_script_bytes(index, script->term)};
    }
    rc = log_store_append(store, entries, script->count, &hard_state, err);
    if (rc == MS_OK && script->conf) {
        rc = log_store_put_conf(store, script->last_index, log_script_data(script->last_index),
                                LOG_SCRIPT_CONF_BYTES, err);
    }
    if (rc != MS_OK) {
        return rc;
    }
    do {
        rc = log_store_sync(store, err);
    } while (rc == MS_EAGAIN && log_script_wait(store, &waits));
    return rc;
}

/*
 * Records a snapshot in the log and compacts the log, if the current script step includes those
 * actions.
 */
static inline int log_script_snapshot(struct log_store *store, const struct log_script *script,
                                      struct ms_err *err)
{
    raft_index at = script->next_snapshot_index;
    unsigned waits = 0;
    int rc;

    if (at == script->snapshot_index) {
        return MS_OK;
    }
    do {
        rc = log_store_set_snapshot(store, at, script->terms[at], err);
        if (rc == MS_OK) {
            rc = log_store_compact(store, script->compacted_first - 1, err);
        }
    } while (rc == MS_EAGAIN && log_script_wait(store, &waits));
    return rc;
}

/* Advances the script to the step that corresponds to the log store's `state`. */
static inline void log_script_seek(struct log_script *script, const struct log_state *state)
{
    log_script_init(script);
    while (script->step < state->hard_state.commit && log_script_has_next(script)) {
        log_script_next(script);
    }
}

struct log_script_reader {
    const struct log_script *script;
    raft_index mismatch_index; /* Index of an entry that differs from the script, or 0. */
};

/* Entry callback that compares each entry with the script. */
static inline bool log_script_read(void *ctx, const struct log_entry *entry)
{
    struct log_script_reader *reader = ctx;

    if (entry->term != reader->script->terms[entry->index] ||
        entry->data_bytes != log_script_bytes(entry->index, entry->term) ||
        (entry->data_bytes > 0 &&
         memcmp(entry->data, log_script_data(entry->index), entry->data_bytes) != 0)) {
        reader->mismatch_index = entry->index;
    }
    return reader->mismatch_index == 0;
}

/*
 * Compares the store's newest configuration with the script. Returns NULL, or a description of the
 * mismatch.
 */
static inline const char *log_script_check_conf(struct log_store *store,
                                                const struct log_script *script,
                                                raft_index first_index)
{
    static uint8_t conf[LOG_STORE_CONF_BYTES_MAX];
    raft_index expected = script->last_index;
    raft_index found = 0;
    size_t bytes = 0;
    int rc = log_store_conf(store, script->last_index, conf, sizeof(conf), &bytes, &found, NULL);

    while (expected + 1 > first_index && expected > 0 && !script->has_conf[expected]) {
        expected--;
    }
    if (expected + 1 < first_index || !script->has_conf[expected]) {
        return rc == MS_ENOENT ? NULL : "found a configuration that was never recorded";
    }
    if (rc == MS_ENOENT && expected + 1 == first_index) {
        /*
         * The log has no configuration, which is acceptable here because the snapshot holds the
         * expected configuration.
         */
        return NULL;
    }
    if (rc != MS_OK || found != expected || bytes != LOG_SCRIPT_CONF_BYTES) {
        return "wrong configuration";
    }
    return memcmp(conf, log_script_data(found), bytes) == 0 ? NULL : "corrupt configuration";
}

/*
 * Compares a log store's contents with the test script, and advances *script to the step that the
 * store has reached. Returns NULL if they match. Otherwise returns a description of the mismatch,
 * which is valid until the next call.
 *
 * A step can also record a snapshot and compact the log. *snapshot_recorded is set to false if the
 * store lacks either of those two records for the step reached, and to true otherwise.
 */
static inline const char *log_script_check(struct log_store *store, struct log_script *script,
                                           bool *snapshot_recorded)
{
    static char message[LOG_SCRIPT_MESSAGE_BYTES];
    struct log_script_reader reader = {.script = script};
    struct log_store_range range = {.max_bytes = UINT64_MAX};
    struct ms_err err = {.status = MS_OK};
    struct log_state state;
    const char *mismatch;

    log_store_state(store, &state);
    log_script_seek(script, &state);
    *snapshot_recorded = state.snapshot_index == script->next_snapshot_index &&
                         state.first_index == script->compacted_first;
    if (script->step != state.hard_state.commit || state.last_index != script->last_index ||
        (!*snapshot_recorded && state.first_index != script->first_index) ||
        (state.snapshot_index != script->snapshot_index &&
         state.snapshot_index != script->next_snapshot_index) ||
        (state.last_index > 0 &&
         (state.hard_state.term != script->term || state.last_term != script->term))) {
        (void)snprintf(message, sizeof(message),
                       "step %" PRIu64 ": unexpected log state: entries %" PRIu64 " to %" PRIu64
                       ", "
                       "snapshot index %" PRIu64 ", term %" PRIu64,
                       state.hard_state.commit, state.first_index, state.last_index,
                       state.snapshot_index, state.hard_state.term);
        return message;
    }
    if (state.last_index == 0) {
        return NULL;
    }
    range.low = state.first_index;
    range.high = state.last_index + 1;
    if (range.low < range.high &&
        log_store_entries(store, &range, log_script_read, &reader, &err) != MS_OK) {
        (void)snprintf(message, sizeof(message), "cannot read entries: %.150s", err.text);
        return message;
    }
    if (reader.mismatch_index != 0) {
        (void)snprintf(message, sizeof(message), "entry %" PRIu64 " differs from the script",
                       reader.mismatch_index);
        return message;
    }
    mismatch = log_script_check_conf(store, script, state.first_index);
    if (mismatch != NULL) {
        (void)snprintf(message, sizeof(message), "step %" PRIu64 ": %s", script->step, mismatch);
        return message;
    }
    return NULL;
}

#endif
