/*
 * Simulated log client: tracks the writes that raftd has issued and storaged has not acknowledged.
 *
 * The rules match raftd's real log client. Each write is kept until it is durable. After storaged
 * restarts, writes are resent from the end of its log. The commit index is written together with
 * entries or votes, and never causes a write by itself.
 */
#ifndef METASTORE_TESTS_SIM_JOURNAL_H
#define METASTORE_TESTS_SIM_JOURNAL_H

#include <sys/queue.h>

#include "raftd/core/raft.h"
#include "tests/sim/disk.h"

struct write {
    STAILQ_ENTRY(write) next;
    /* The MsgStorageAppend, which this struct owns. Unused if conf_index is set. */
    struct raft_message message;
    raft_index conf_index; /* Index of the configuration to write, or 0. */
    struct raft_conf_state conf;
    bool snapshot_sent;
    size_t sent; /* Number of entries already sent. */
    /*
     * Sequence number of the write's last record. The write is durable once that record is durable.
     */
    uint64_t last_seq;
};

STAILQ_HEAD(write_list, write);

struct journal {
    struct write_list writes; /* Oldest first. */
    struct write *unsent;     /* The first write that has not been sent completely. */
    uint64_t sent_seq;
    uint64_t durable_seq;
    struct raft_hard_state latest; /* Hard state of the latest write processed. */
    struct raft_hard_state sent;   /* Hard state last put into a record. */
    struct raft_hard_state acked;  /* Hard state last reported as durable. */
    raft_index sent_last;          /* Last log index after all sent records are written. */
    raft_index acked_last;
    raft_term acked_last_term;
};

/* Initializes the journal of a newly started raftd from the disk. */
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
 * Returns the highest index up to which the disk's log is final. Later entries may be about to be
 * replaced by entries of a later term or by a snapshot.
 */
raft_index journal_settled(const struct journal *journal);
/*
 * Removes and returns the oldest write if it is durable, or returns NULL. The caller must destroy
 * the write.
 */
struct write *journal_done(struct journal *journal);

/* Frees a write returned by journal_done(). */
void journal_destroy_write(struct write *write);

#endif
