/*
 * Follows the logs of all nodes, and fails the run on a symptom that no fault explains.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_MONITOR_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_MONITOR_H

#include <stdint.h>
#include <sys/types.h>

/*
 * A set of symptoms is a bit mask. A fault explains symptoms only on its own hosts. The exceptions
 * are elections and lost leases, which it explains on all members if it hits the leader or the
 * quorum.
 */
enum symptom {
    SYMPTOM_ELECTION = 1,    /* Another member takes over, or the same one in a new term. */
    SYMPTOM_DEATH = 2,       /* A worker ends although the supervisor did not ask it to. */
    SYMPTOM_EXIT = 4,        /* A node ends although the scenario did not stop it. */
    SYMPTOM_CORRUPTION = 8,  /* A node finds its state or its log corrupt. */
    SYMPTOM_DIVERGENCE = 16, /* The members have different states. */
    SYMPTOM_LOST_LEASE = 32, /* A lease expires although its holder keeps renewing it. */
    SYMPTOM_UNHEALTHY = 64,  /* A node fails gRPC's health check. */
    SYMPTOM_BUG = 128        /* No fault explains it. */
};

enum monitor_worker {
    MONITOR_APID,
    MONITOR_RAFTD,
    MONITOR_STORAGED,
    MONITOR_WORKERS
};

#define MONITOR_DISPUTE   "the members have different states"
#define MONITOR_INSTALLED "snapshot installed"

/* The monitor forgets what a node has done when the scenario notes this, followed by the host. */
#define MONITOR_ERASED "erased host "

enum {
    MONITOR_CLUSTER = 0, /* In place of a host: what is allowed here is allowed on all members. */
    MONITOR_GRACE_MS = 8000 /* A fault explains symptoms for this long after its end. */
};

/* Starts to follow the logs. */
void monitor_start(void);

/* Allows the symptoms on a set of hosts. Calls nest. */
void monitor_allow(unsigned hosts, unsigned symptoms);

/* Undoes one call of monitor_allow() after MONITOR_GRACE_MS. */
void monitor_forbid(unsigned hosts, unsigned symptoms);

/* Allows the death of one process without a time limit, because a paused node reports it late. */
void monitor_expect_death(int host, enum monitor_worker worker, pid_t pid);

/*
 * Notes that the host is about to get a leader priority. A leader that may have a lower priority
 * than another member explains one election each time that it yields for this reason.
 */
void monitor_note_priority(int host, unsigned priority);

/* Notes that the host has read that priority. Its earlier ones count until the cluster is calm. */
void monitor_note_reload(int host);

/*
 * Notes that the host's disk was filled. Its node keeps storing entries until it must extend its
 * log, so that moment counts as the start of the fault too.
 */
void monitor_note_full_disk(int host);

/* Returns true if the host's present node has begun to stop its workers. */
bool monitor_is_stopping(int host);

/* Returns true if a fault would now explain the symptom on the host. */
bool monitor_is_allowed(int host, enum symptom symptom);

/* Fails the run unless the symptom is allowed on the host. */
void monitor_report(int host, enum symptom symptom, const char *evidence);

/* Returns the host of the member that was elected last. */
int monitor_leader(void);

/* Returns how often `metastorectl check` has found a torn write. */
unsigned monitor_torn_findings(void);

/* Returns true if the node on the host has ever been the leader. */
bool monitor_has_led(int host);

/* Returns how many elections the members have held. */
unsigned monitor_elections(void);

/* Returns how often the members have logged a message that the monitor follows. */
unsigned monitor_count(const char *text);

/* Returns how many workers have died on the host. */
unsigned monitor_deaths(int host);

/* Returns the last known pid of a worker of the host, or 0 if it has not started yet. */
pid_t monitor_worker(int host, enum monitor_worker worker);

/* Reads the rest of the logs, and prints how often each message has appeared. */
void monitor_finish(void);

#endif
