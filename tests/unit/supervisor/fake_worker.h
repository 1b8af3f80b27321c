/*
 * A fake worker process that follows the control protocol but does no real work, so that the
 * supervisor can be tested alone. A fake apid reports READY only after it has received a message on
 * each of its links.
 *
 * The environment variables FAKE_RAFTD, FAKE_STORAGED and FAKE_APID select a failure mode:
 *
 *   exit:N             Exits with status N before READY.
 *   busy:F             Uses CPU and delays READY until file F exists.
 *   overloaded:F       Uses CPU after READY, and does not respond until file F exists.
 *   picky              Rejects every reload.
 *   dies-of-reload     Dies when it receives RELOAD.
 *   freeze             Suspends itself before READY, on its first start only.
 *   freeze-on-stop     Suspends itself when it receives STOP.
 *   mute               Stops responding after READY. Only SIGKILL and SIGABRT end it.
 *   stubborn           Ignores DRAIN and STOP.
 *   accuse             Reports a protocol violation by storaged, on its first start only.
 *   liar               Sends READY twice.
 *   orphan             Leaves an orphaned process for PID 1 to reap.
 *   leaderless         raftd rejects ReadIndex requests because there is no leader.
 *   silent             raftd ignores ReadIndex requests.
 *   dies-of-reading    raftd dies on a ReadIndex request.
 *   full               storaged fails snapshot requests with MS_ENOSPC.
 *   dies-of-snapshots  storaged dies on a snapshot request.
 *
 * A fake raftd responds to membership requests according to enum fake_member. Each worker logs the
 * cluster key that it received. If FAKE_NODE is set, the node receives SIGTERM before it loads its
 * configuration.
 */
#ifndef METASTORE_TESTS_UNIT_SUPERVISOR_FAKE_WORKER_H
#define METASTORE_TESTS_UNIT_SUPERVISOR_FAKE_WORKER_H

/* Member ids that trigger special behavior. Requests for any other id succeed. */
enum fake_member {
    /* A request for this member is rejected. The error text contains the member id. */
    FAKE_MEMBER_UNKNOWN = 404,
    FAKE_MEMBER_SILENT = 408, /* A request for this member never gets a response. */
    /* The fake raftd dies when it receives a request for this member id. */
    FAKE_MEMBER_DEADLY = 410,
    /* A request for this member succeeds, and reports that this node was removed. */
    FAKE_MEMBER_SELF = 499,
};

/* The commit index reported by a fake raftd, and the contents of a fake storaged's snapshots. */
#define FAKE_COMMIT   41
#define FAKE_SNAPSHOT "a snapshot, and what is in it"

/* Runs a fake worker with the given role name on MS_FD_CONTROL. Returns the exit status. */
int fake_worker_main(const char *name);

#endif
