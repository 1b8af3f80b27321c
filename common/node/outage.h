/*
 * An outage is a state in which a member knows that it cannot serve current data.
 *
 * apid determines the current outage (apid/store/outage.h). It reports the outage to clients, in
 * /readyz, in log messages, in the metric metastore_outage and on the status page.
 *
 * storaged detects some kinds of outage, which are called halts. storaged reports a halt to apid in
 * the `halt` field of its STORE_SPACE message.
 */
#ifndef METASTORE_COMMON_NODE_OUTAGE_H
#define METASTORE_COMMON_NODE_OUTAGE_H

#define MS_OUTAGE_SUPERSEDED_TEXT "another cluster has taken over from this one; connect to it"
#define MS_OUTAGE_SEEDING_TEXT    "this standby does not have a complete copy of the keys yet"

/*
 * X(enumerator, name, description)
 *
 * common/status/metrics.h must list one gauge for each outage, in the same order as this table. A
 * description is inserted into JSON without escaping.
 */
#define MS_OUTAGE_LIST(X)                                                                         \
    X(NO_LEADER, "no_leader", "no leader")                                                        \
    X(LAGGING, "lagging", "this member is lagging behind the cluster")                            \
    X(NO_SPACE, "no_space", "this member is lagging because its disk is full")                    \
    X(LOG_CORRUPT, "log_corrupt",                                                                 \
      "the Raft log of this member is corrupt, and waits for a leader that has the lost entries") \
    X(FORKED, "forked",                                                                           \
      "this member has writes that the leader lacks; back it up, and replace it")                 \
    X(CORRUPT, "corrupt",                                                                         \
      "the data of this member is corrupt or differs from the rest of the cluster")               \
    X(HUNG, "hung", "a worker of this member is not responding")                                  \
    X(OTHER_CLUSTER, "other_cluster", "another cluster runs on a node in this member's list")     \
    X(SUPERSEDED, "superseded", MS_OUTAGE_SUPERSEDED_TEXT)

enum ms_outage {
    MS_OUTAGE_NONE,
#define MS_OUTAGE_ENUM(enumerator, name, description) MS_OUTAGE_##enumerator,
    MS_OUTAGE_LIST(MS_OUTAGE_ENUM)
#undef MS_OUTAGE_ENUM
    MS_OUTAGE_COUNT
};

/* Returns the outage's name for logs and JSON, or NULL for MS_OUTAGE_NONE. */
const char *ms_outage_name(enum ms_outage outage);

/* Returns a description without a final period, or NULL for MS_OUTAGE_NONE. */
const char *ms_outage_text(enum ms_outage outage);

/*
 * Returns true if another member, or the cluster that has superseded this one, can serve the
 * client. A missing leader does not count, because it might affect the whole cluster.
 */
bool ms_outage_is_local(enum ms_outage outage);

#endif
