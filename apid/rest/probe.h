/*
 * The named checks of /livez and /readyz. All but `writable` are etcd's. health.c evaluates them.
 */
#ifndef METASTORE_APID_REST_PROBE_H
#define METASTORE_APID_REST_PROBE_H

/* X(enumerator, name) */
#define PROBE_CHECK_LIST(X)                   \
    X(DATA_CORRUPTION, "data_corruption")     \
    X(SERIALIZABLE_READ, "serializable_read") \
    X(LINEARIZABLE_READ, "linearizable_read") \
    X(NON_LEARNER, "non_learner")             \
    X(WRITABLE, "writable")

enum probe_check {
#define PROBE_ENUM(enumerator, name) PROBE_##enumerator,
    PROBE_CHECK_LIST(PROBE_ENUM)
#undef PROBE_ENUM
    PROBE_CHECK_COUNT
};

/* Sets of checks. */
#define PROBE_BIT(check)    (1U << (check))
#define PROBE_LIVEZ_CHECKS  PROBE_BIT(PROBE_SERIALIZABLE_READ)
#define PROBE_READYZ_CHECKS (PROBE_BIT(PROBE_CHECK_COUNT) - 1)

#endif
