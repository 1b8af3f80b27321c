/*
 * store, inside: the state, and how the files share the work. Each calls only those below it.
 *
 *   store.c     life, health, one turn of the loop
 *   links.c     raftd and storaged: messages, deaths, new links
 *   proposals.c commands on their way into the log, sent again when they may be lost
 *   reads.c     reads: from when on, and who carries them out
 *   view        the memory engine, which this process reads itself
 *   remote.c    reads that storaged carries out; remote_results.c takes some of its answers
 *   members.c   changes of the membership
 *   backups.c   snapshots for clients
 *   reading.c   the result of a read, as its caller gets it
 *   neighbour.c the end of a link
 *   call.c      admission, deadlines, ends
 *
 * inflight, barrier and deadlines are tables that know neither neighbours nor each other.
 */
#ifndef METASTORE_APID_STORE_PRIVATE_H
#define METASTORE_APID_STORE_PRIVATE_H

#include "apid/store/deadlines.h"
#include "apid/store/store.h"
#include "apid/store/view.h"
#include "common/ipc/result_reassembly.h"

/* Readings in pages at a time: each has a buffer of its dialect. Further ones wait. */
#define STORE_PAGED_MAX 16

/* A neighbour and our end of the link to it. */
struct worker_link {
    struct store *store;
    struct ms_link link; /* closed while the neighbour is away */
    void *doorbell;
    struct ms_instant down_since;   /* meaningful while the link is closed */
    bool has_received;                /* on this link: one that cannot start gets links, too */
    struct ms_instant silent_since; /* meaningful while it has not */
};

struct store {
    struct store_options options;
    struct worker_link raftd;
    struct worker_link storaged;

    struct deadlines deadlines; /* of all calls that wait */
    size_t calls_bytes;         /* that they hold */

    struct inflight proposals;
    struct ms_result_reassembly result_reassembly; /* of a result that is still coming */
    struct ms_instant repeated_at;       /* when unanswered proposals were looked through last */
    bool is_full;                        /* storaged says so */
    uint32_t alarms;                     /* likewise: MS_ALARM_BIT each */
    uint64_t known_revision;             /* that a result has told; see store_known_revision */

    struct barrier barrier;
    struct view view;
    size_t iteration_bytes; /* read from the memory engine in this turn */

    struct inflight remote; /* reads that storaged carries out */
    struct ms_queue paged_waiting;
    size_t paged_count;
    uint8_t *page; /* a private copy of the page at hand; owned */
    size_t page_capacity;
    struct ms_result_reassembly read_reassembly; /* of a result of a reading that is still coming */

    struct ms_queue changes_unsent;
    struct ms_queue changes_sent;
    size_t changes_count; /* of both */
    uint64_t last_change;

    struct ms_queue backups_unsent; /* whose next piece is to be asked for */
    struct ms_queue backups_sent;
    size_t backups_count; /* that are begun, or of which storaged does not know the end */
    uint64_t last_backup;
    uint64_t backups_ended[STORE_BACKUPS_MAX]; /* ... which are these */
    size_t backups_ended_count;
};

/* A client will hear of this revision: see store_known_revision. */
static inline void store_record_revision(struct store *store, uint64_t revision)
{
    if (revision > store->known_revision) {
        store->known_revision = revision;
    }
}

/* ---- call.c ---------------------------------------------------------------------------------- */

struct store_call_kind {
    enum store_status timeout_status;                 /* what a passed deadline means */
    void (*detach)(struct store_call *call); /* takes it out of what it waits for */
};

/*
 * Makes a call wait until its deadline; the caller links it into what it waits for. False: too much
 * waits already, and done was called.
 */
bool call_begin(struct store *store, struct store_call *call, const struct store_call_kind *kind,
                size_t bytes);

/* Takes the call out of everything it waits in. done still has to be called. */
void call_unlink(struct store_call *call);

/* Ends the call. */
void call_finish(struct store_call *call, const struct store_result *result);
void call_fail(struct store_call *call, enum store_status status);

/* Fails the calls whose deadline has passed. */
void call_expire_due(struct store *store, struct ms_instant now);

/* What a refusal by raftd (enum ms_refusal) means. */
enum store_status status_of_reject_reason(uint32_t reason);

/* ---- neighbour.c ----------------------------------------------------------------------------- */

/*
 * What follows when nothing more could be sent. Full or away: the doorbell or the next link goes on
 * with it. Anything else breaks the link.
 */
void worker_link_on_send_error(struct worker_link *sibling, int rc);

/* The neighbour broke the protocol: reports it, and drops the link. */
void worker_link_fail(struct worker_link *sibling, const char *error);

/* The same without a word: it is gone. */
void worker_link_close(struct worker_link *sibling);

/* ---- reading.c ------------------------------------------------------------------------------- */

/* Whether it is of one key, as it is: found without a walk, answered without an encoding. */
bool read_is_single_key(const struct store_read_request *req);

/*
 * Calls done, of a reading that is in no queue. Of a key: found is MS_OK, MS_ENOENT, or, of the
 * revision, MS_ECOMPACTED or MS_EINVAL. op is NULL unless the code is MS_RESULT_OK.
 */
void read_result_finish_key(const struct store_read_request *req, int found, const struct ms_kv *kv,
                        uint64_t revision);
void read_result_finish(const struct store_read_request *req, enum ms_result_code code,
                    const struct ms_op_result *op);

/* The same with the body of a result. MS_ECORRUPT: it is none, and done was not called. */
int read_result_finish_body(const struct store_read_request *req, enum ms_result_code code,
                        const struct ms_result_writer *body);

/* The same of a page of history, of which rc is MS_OK or MS_ECOMPACTED. */
void read_result_finish_history(const struct store_read_request *req, int rc,
                            const struct ms_events_page *page);

/* ---- proposals.c ----------------------------------------------------------------------------- */

/* Proposes what waits to be proposed, as far as there is room. */
void proposals_send(struct store *store);

/*
 * The neighbours' words on one proposal; unknown ones are ignored. False: the body is none of the
 * state machine's.
 */
bool proposals_on_applied(struct store *store, const struct ms_apply_result *result,
                          const uint8_t *body);
void proposals_on_rejected(struct store *store, const struct ms_propose_rejected *rejected);

/* What was sent may be lost: everything unanswered is proposed again. */
void proposals_send_again(struct store *store);

/* The same, on a follower, for what was sent an election timeout ago; at most that often. */
void proposals_repeat(struct store *store, struct ms_instant now);

/* When proposals_repeat has something to look at. False: never, as it stands. */
bool proposals_next_repeat(const struct store *store, struct ms_instant *out);

/* ---- reads.c --------------------------------------------------------------------------------- */

void reads_init(struct store *store);
void reads_fini(struct store *store);

/* Serves what had to wait for this turn, and asks what is to be asked. */
void reads_pump(struct store *store);

/* Closes the view. What was being read from it in steps waits for the next one. */
void reads_close_view(struct store *store);

/* ---- remote.c -------------------------------------------------------------------------------- */

/* MS_ENOMEM. */
int remote_init(struct store *store);
void remote_fini(struct store *store);

/* Asks for a reading that may look at any state from reading->gate.index on. */
void remote_start(struct store *store, struct store_read_request *req);

/* Sends what waits to be sent, as far as there is room. */
void remote_send(struct store *store);

/* The reading that waits for the answer to this request, or NULL. */
struct store_read_request *remote_find(struct store *store, uint64_t request);

/* The reading is over, or given up. */
void remote_detach(struct store *store, struct store_read_request *req);

/*
 * storaged's answers; those that nobody waits for any more are ignored. False: not what the
 * catalogue promises.
 */
bool remote_on_value(struct store *store, const struct ms_store_value *value, const uint8_t *payload,
                     size_t payload_bytes);
bool remote_on_keys(struct store *store, const struct ms_store_keys *keys, const uint8_t *payload,
                    size_t payload_bytes);

bool remote_on_result(struct store *store, const struct ms_store_result *result,
                      const uint8_t *payload, size_t payload_bytes);
bool remote_on_leases(struct store *store, const struct ms_lease_info *info, const uint8_t *payload,
                      size_t payload_bytes);

/* storaged is gone, or another one is there: everything unanswered waits for its store to open. */
void remote_on_store_lost(struct store *store);

/* ---- members.c ------------------------------------------------------------------------------- */

/* Sends what waits for that, as far as there is room. */
void members_send(struct store *store);

/* raftd's answer; text is the reason of a refusal, in the ring. */
void members_on_response(struct store *store, const struct ms_member_response *response,
                       const uint8_t *text, size_t text_bytes);

/* raftd is gone, and what it said before was handled. */
void members_on_raft_lost(struct store *store);

/* ---- backups.c ------------------------------------------------------------------------------- */

/* Sends what waits for that, as far as there is room. */
void backups_send(struct store *store);

/* The next piece. False: not what the catalogue promises. */
bool backups_on_chunk(struct store *store, const struct ms_backup_chunk *chunk,
                      const uint8_t *bytes, size_t len_bytes);

/* storaged is gone, or another one is there: what was begun is lost, all else begins with it. */
void backups_on_store_lost(struct store *store);

#endif
