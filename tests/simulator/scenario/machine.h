/*
 * The machines that run nodes. Each has a service manager, which starts the installed node whenever
 * it is not running, unless a fault holds the machine down.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_MACHINE_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_MACHINE_H

#include <sys/types.h>

#include "tests/simulator/scenario/config.h"

/* A set of roles is a bit mask. */
enum role {
    ROLE_UNUSED = 1,
    ROLE_VOTER = 2,
    ROLE_CHANGING = 4, /* It is being added or removed, so it may or may not be a voter. */
    ROLE_OUTSIDER = 8, /* A clone, a standby or a restored node. */
    ROLES_MEMBER = ROLE_VOTER | ROLE_CHANGING
};

/* The ways to hold a machine down. */
enum hold {
    HOLD_STOPPED, /* with SIGTERM. With a list file, this is a drain, whose release sends SIGKILL.
                   */
    HOLD_KILLED,
    HOLD_PAUSED,
    HOLD_OFF,
    HOLDS
};

struct machine {
    enum role role;
    bool is_old; /* It runs CONFIG_OLD_PROGRAM. A change takes effect at the next start. */
    pid_t pid;   /* The supervisor, or 0. */
    unsigned starts;
    unsigned exits;      /* How often the node has ended by itself. */
    uint64_t drained_ms; /* When its present drain began (task_now_ms()), or 0. */
    int peer_port;
    uint64_t id; /* The values of --id, --name (as a number) and --join, for machine_configure(). */
    int name;
    bool joins;
    uint64_t start_revision; /* The value of machine_newest_revision at the last start. */
    const char *backends;    /* The options that select its engine and its log store. */
    char dir[32];            /* The data directory. */
    char memory_dir[32];
    char config_file[32];
    char list_file[32];
    char cluster_options[320];
};

struct urls {
    char text[256];
};

extern struct machine machines[HOSTS];

/* The highest revision that a teller of the bank has seen. */
extern uint64_t machine_newest_revision;

/* Starts the service managers, and the initial members. */
void machine_start_cluster(void);

/* Returns the set of hosts that have one of the roles. */
unsigned machine_hosts(unsigned roles);

/* Returns a random element of a set of hosts, which must not be empty. */
int machine_any(unsigned hosts, uint64_t *random);

/* Returns the comma-separated URLs of a port on a set of hosts. */
struct urls machine_urls(unsigned hosts, int port);

/* Installs a node on an unused machine. The format gives the options that name it and its cluster.
 */
__attribute__((format(printf, 3, 4))) void machine_install(int host, enum role role,
                                                           const char *format, ...);

/* Installs or changes the options of a member, which name the hosts in `listed`. */
void machine_configure(int host, enum role role, unsigned listed);

/* Returns the peer URL of a host. */
struct urls machine_peer_url(int host);

/* Returns the hosts of a set whose nodes run CONFIG_OLD_PROGRAM. */
unsigned machine_old(unsigned hosts);

/* Returns true if the node runs, and nothing but a drain holds its machine. */
bool machine_is_up(int host);

/* Returns a set of hosts as the value of --initial-cluster. */
struct urls machine_named_urls(unsigned hosts);

/* Waits for up to limit_ms until machines[host].starts differs from `starts`. */
void machine_await_start(int host, unsigned starts, uint64_t limit_ms);

/* Kills the node, and deletes its data. */
void machine_erase(int host);

/* Takes a machine down until machine_release(). Calls nest. */
void machine_hold(int host, enum hold hold);

/* Undoes one call of machine_hold(). */
void machine_release(int host, enum hold hold);

/* Takes all machines of a set down together, and releases them at once. */
void machine_restart(unsigned hosts, enum hold hold);

#endif
