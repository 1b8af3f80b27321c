/*
 * The hosts of a run, and the configuration that its seed selects.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_CONFIG_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_CONFIG_H

#include <stdint.h>

#include "tests/simulator/control.h"

#define CONFIG_PROGRAM     SIM_BIN_DIR "/metastore"
#define CONFIG_OLD_PROGRAM SIM_BIN_DIR "/metastore-old"
#define CONFIG_KEY_FILE    SIM_ROOT "/cluster.key"
#define CONFIG_BACKUP_DIR  SIM_ROOT "/backups"
#define CONFIG_PASSWORD    "secret"

/* A key that no workload reads. */
#define CONFIG_CANARY_KEY   "canary"
#define CONFIG_CANARY_VALUE "the value that faulty memory changes"

/* The clients and the operator are on host 0, and the members on the hosts from 1. */
enum {
    HOST_LAST_MEMBER = 6,
    HOST_CLONE,
    HOST_STANDBY,
    HOST_RESTORED,
    HOST_FIRST_ROLLED_BACK,
    HOST_LAST_ROLLED_BACK = HOST_FIRST_ROLLED_BACK + 2,
    HOSTS
};

/* A set of hosts is a bit mask. */
#define HOST_BIT(host) (1u << (host))
#define FOR_EACH_HOST(host, set)             \
    for (int host = 0; host < HOSTS; host++) \
        if (((set) & HOST_BIT(host)) != 0)

enum {
    CONFIG_CLIENT_PORT = 9121,
    CONFIG_PEER_PORT = 9021,
    CONFIG_DRIFT_MAX_PPM = 20000,
    CONFIG_LONG_TTL_S = 60, /* Of leases that may outlast the run, as in liveness_probe(). */
    /* The time in which members without faults must serve, including the time to restart them. */
    CONFIG_RECOVERY_MS = 15000
};

/* How the nodes learn who the members are. */
enum config_membership {
    CONFIG_BY_IDS,   /* --id and --cluster */
    CONFIG_BY_NAMES, /* --name and --initial-cluster */
    CONFIG_BY_FLAG,  /* --auto-membership, with the list on the command line */
    CONFIG_BY_FILE   /* --auto-membership, with a list file */
};

struct config {
    int nodes; /* The number of initial members. */
    enum config_membership membership;
    bool has_auth;
    bool has_scheduled_backups;
    bool has_zones;
    bool is_automatic; /* The members use --auto-membership. */
    bool checks_state_often;
    bool is_one_rack;          /* A fault that spreads hits all members. */
    bool starts_old;           /* Initial members run CONFIG_OLD_PROGRAM. */
    unsigned new_hosts;        /* Those that bootstrap the cluster with CONFIG_PROGRAM even so. */
    unsigned pause_max_ms;     /* The longest pause between two requests of a client. */
    unsigned ballast_bytes;    /* The largest value that a transaction writes to fill the log. */
    unsigned history;          /* The value of --history. */
    unsigned catch_up_entries; /* The value of --snapshot-catch-up-entries. */
    char options[512];         /* The options that all nodes share. */
    char backends[HOSTS][48];
};

/* It does not change after config_draw(). */
extern struct config config;

/* Draws the configuration and prints it. `membership` is the value of --membership, or NULL. */
void config_draw(const char *membership, uint64_t random);

#endif
