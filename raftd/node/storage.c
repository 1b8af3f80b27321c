#include "raftd/node/storage.h"

#include <string.h>

#include "common/config/memory_budget.h"
#include "common/ipc/entries.h"

/*
 * Bytes of applied entries that a standalone node keeps in memory. A node that has peers keeps
 * more, so that it can serve followers that lag slightly.
 */
#define RECENT_BYTES_ALONE (1024u * 1024u)

void raftd_storage_init(struct raftd_storage *storage, const struct log_client_events *log_events,
                        const struct apply_client_events *apply_events)
{
    const struct raft_alloc *alloc = &storage->env->options.alloc;

    storage->log_first_index = 1;
    storage->recent_bytes_in_cluster =
        ms_memory_budget_of(&storage->env->config).recent_entries_bytes;
    entry_store_init(&storage->store, alloc, RECENT_BYTES_ALONE);
    log_reader_init(&storage->reader, alloc);
    log_client_init(&storage->log, alloc, log_events);
    apply_client_init(&storage->apply, alloc, apply_events);
}

void raftd_storage_fini(struct raftd_storage *storage)
{
    log_client_fini(&storage->log);
    apply_client_fini(&storage->apply);
    log_reader_fini(&storage->reader);
    entry_store_fini(&storage->store);
}

void raftd_storage_note_log_start(struct raftd_storage *storage)
{
    storage->log_first_index = storage->log.state.first_index;
}

void raftd_storage_adopt(struct raftd_storage *storage)
{
    storage->loss = storage->log.state.loss;
    log_client_adopt(&storage->log);
    apply_client_adopt(&storage->apply);
}

int raftd_storage_end_repair(struct raftd_storage *storage)
{
    storage->loss = (struct ms_log_loss){0};
    return log_client_end_repair(&storage->log, storage->env->now);
}

void raftd_storage_reset(struct raftd_storage *storage, const struct raft_snapshot *snapshot)
{
    apply_client_replace(&storage->apply, snapshot->index);
    entry_store_reset(&storage->store, snapshot->index, snapshot->term);
    log_reader_reset(&storage->reader);
    storage->log_first_index = snapshot->index + 1;
}

void raftd_storage_size_cache(struct raftd_storage *storage)
{
    storage->store.recent_bytes_max = storage->membership->conf.member_count > 1
                                          ? storage->recent_bytes_in_cluster
                                          : RECENT_BYTES_ALONE;
}

/* ---- callbacks for the core ---- */

static int initial_state(void *ctx, struct raft_hard_state *hard, struct raft_conf_state *conf)
{
    const struct raftd_storage *storage = ctx;

    *hard = storage->env->initial_hard;
    membership_to_core(storage->membership, conf);
    return MS_OK;
}

static int stored_entries(void *ctx, raft_index first, raft_index end, uint64_t max_bytes,
                          struct raft_slice *out)
{
    struct raftd_storage *storage = ctx;
    const raft_index first_cached = entry_store_base_index(&storage->store) + 1;
    int rc = entry_store_entries(&storage->store, first, end, max_bytes, out);

    if (rc != MS_EAGAIN) {
        return rc;
    }
    return log_reader_entries(&storage->reader, first, end < first_cached ? end : first_cached,
                              max_bytes, out);
}

static int stored_term(void *ctx, raft_index index, raft_term *term)
{
    const struct raftd_storage *storage = ctx;

    return entry_store_term(&storage->store, index, term);
}

static raft_index stored_first_index(void *ctx)
{
    const struct raftd_storage *storage = ctx;

    return entry_store_first_index(&storage->store);
}

static raft_index stored_last_index(void *ctx)
{
    const struct raftd_storage *storage = ctx;

    return entry_store_last_index(&storage->store);
}

static int stored_snapshot(void *ctx, node_id to, struct raft_snapshot **out)
{
    struct raftd_storage *storage = ctx;
    raft_index first = entry_store_first_index(&storage->store);

    if (!storage->terms_known) {
        /*
         * Postpone the snapshot until storaged has reported the terms of the entries in the log.
         * With those terms, the leader may be able to send the follower log entries instead of a
         * snapshot.
         */
        return MS_EAGAIN;
    }
    /*
     * The snapshot must cover every entry before the start of the log. Use the start of storaged's
     * log on disk, even if raftd still caches earlier entries, because storaged keeps no snapshot
     * from before that point.
     */
    if (first < storage->log_first_index) {
        first = storage->log_first_index;
    }
    return raftd_snapshots_newest(storage->snapshots, to, first, out);
}

struct raft_storage raftd_storage_callbacks(struct raftd_storage *storage)
{
    return (struct raft_storage){.initial_state = initial_state,
                                 .entries = stored_entries,
                                 .term = stored_term,
                                 .first_index = stored_first_index,
                                 .last_index = stored_last_index,
                                 .snapshot = stored_snapshot,
                                 .ctx = storage};
}

/* ---- links to storaged ---- */

void raftd_storage_update_entry_limit(struct raftd_storage *storage)
{
    size_t log_max = ms_link_is_open(&storage->log.link)
                         ? ms_link_payload_max(&storage->log.link, MS_IPC_LOG_APPEND)
                         : 0;
    size_t apply_max = ms_link_is_open(&storage->apply.link)
                           ? ms_link_payload_max(&storage->apply.link, MS_IPC_APPLY_ENTRIES)
                           : 0;
    size_t payload_max = log_max < apply_max ? log_max : apply_max;

    /*
     * While storaged is down, payload_max is 0. Leave entry_bytes_max unchanged then, because its
     * value is still valid after storaged restarts.
     */
    if (payload_max > ms_entry_bytes(0)) {
        storage->entry_bytes_max = (payload_max - ms_entry_bytes(0)) & ~(size_t)7;
    }
}

void raftd_storage_close_apply(struct raftd_storage *storage)
{
    apply_client_close(&storage->apply);
    log_reader_link_lost(&storage->reader);
    storage->terms_requested = false;
}

int raftd_storage_request_terms(struct raftd_storage *storage)
{
    const struct ms_log_terms_read body = {.request = 1};
    int rc;

    if (!raftd_has_core(storage->env) || storage->terms_known || storage->terms_requested ||
        !storage->apply.have_state || storage->membership->conf.member_count <= 1) {
        return MS_OK;
    }
    rc = ms_link_send(&storage->apply.link, MS_IPC_LOG_TERMS_READ, &body);
    storage->terms_requested = rc == MS_OK;
    return rc == MS_EAGAIN ? MS_OK : rc;
}

int raftd_storage_handle_terms(struct raftd_storage *storage, const struct ms_ipc_message *message)
{
    struct ms_log_term_run runs[TERM_RUNS_MAX];
    struct ms_log_terms body;
    size_t skipped = 0;
    size_t count;
    int rc;

    memcpy(&body, message->body, sizeof(body));
    count = body.count;
    if (!storage->terms_requested || message->payload_bytes != count * sizeof(runs[0])) {
        return MS_EPROTO;
    }
    if (count > TERM_RUNS_MAX) {
        /* The response lists more Raft terms than raftd can store, so skip the oldest ones. */
        skipped = count - TERM_RUNS_MAX;
        count = TERM_RUNS_MAX;
    }
    memcpy(runs, message->payload + skipped * sizeof(runs[0]), count * sizeof(runs[0]));
    rc = entry_store_learn_terms(&storage->store, runs, count, body.last_index);
    storage->terms_known = rc == MS_OK;
    return rc;
}

int raftd_storage_handle_compacted(struct raftd_storage *storage,
                                   const struct ms_ipc_message *message)
{
    struct ms_log_compacted body;

    memcpy(&body, message->body, sizeof(body));
    if (body.first_index < storage->log_first_index) {
        /*
         * This LOG_COMPACTED message is out of date, because a snapshot installation has moved the
         * start of the log since then. Ignore the message.
         */
        return MS_OK;
    }
    storage->log_first_index = body.first_index;
    if (raftd_has_core(storage->env)) {
        entry_store_compacted(&storage->store, body.first_index);
    }
    return MS_OK;
}
