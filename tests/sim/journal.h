/*
 * Simulates raftd's log client, which tracks the Raft log writes that storaged has not acknowledged
 * yet.
 *
 * The rules match raftd's real log client. Each write is kept until it is durable. After storaged
 * restarts, the writes that are missing from its log are sent again. The commit index is written
 * together with entries or votes, and never triggers a write of its own.
 */
#ifndef METASTORE_TESTS_SIM_JOURNAL_H
#define METASTORE_TESTS_SIM_JOURNAL_H

#include <sys/queue.h>

#include "raftd/core/raft.h"
#include "tests/sim/disk.h"

struct write {
    STAILQ_ENTRY(write) next;
    /*
     * The MsgStorageAppend message to write, which this struct owns. Unused if conf_index is
     * nonzero.
     */
    struct raft_message message;
    /*
     * If this write stores a cluster configuration, the log index of the membership change that
     * produced it. Otherwise 0.
     */
    raft_index conf_index;
    struct raft_conf_state conf;
    bool snapshot_sent;
    size_t sent; /* Number of this write's entries that have already been sent to storaged. */
    /*
     * Sequence number of the write's last record. The write is durable once that record is durable.
     */
    uint64_t last_seq;
};

STAILQ_HEAD(write_list, write);

struct journal {
    struct write_list writes; /* The pending writes, oldest first. */
    /* The first element of `writes` that has not been completely sent to storaged. */
    struct write *unsent;
    uint64_t sent_seq;
    uint64_t durable_seq;
    struct raft_hard_state latest; /* Hard state of the most recently processed write. */
    /* The hard state that was most recently put into a log record. */
    struct raft_hard_state sent;
    struct raft_hard_state acked; /* The hard state that was most recently reported as durable. */
    /* The index at which the log will end once storaged has written all records sent to it. */
    raft_index sent_last;
    raft_index acked_last;
    raft_term acked_last_term;
};

/* Initializes the write tracking of a newly started raftd from the contents of the disk. */
void journal_begin(struct journal *journal, const struct disk *disk);

/* Frees all pending writes. */
void journal_fini(struct journal *journal);
/* Queues a MsgStorageAppend, moving it out of *message. */
void journal_append(struct journal *journal, struct raft_message *message);

/* Queues a write of the configuration that results from the change at `index`. */
void journal_write_conf(struct journal *journal, raft_index index,
                        const struct raft_conf_state *conf);
/*
 * Converts pending writes into at most max_records records, each with at most max_entries entries.
 * Returns the number of records added to the list.
 */
size_t journal_send(struct journal *journal, struct record_list *records, size_t max_records,
                    size_t max_entries);
/* Determines which writes must be resent after storaged has restarted. */
void journal_resume(struct journal *journal, const struct disk *disk);
/*
 * Returns the highest log index on disk that no pending write will replace. Entries after that
 * index might be replaced by a pending snapshot or by pending entries of a later term.
 */
raft_index journal_settled(const struct journal *journal);
/*
 * Removes and returns the oldest pending write if that write is durable. Otherwise returns NULL.
 * The caller must free the write with journal_destroy_write().
 */
struct write *journal_done(struct journal *journal);

/* Frees a write returned by journal_done(). */
void journal_destroy_write(struct write *write);

#endif
