#include "tests/simulator/scenario/monitor.h"

#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/step.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

#define RECOVERED   "recovered Raft state"
#define QUARANTINED "this member's state has diverged"
#define TRANSFERS   "transferring leadership"
#define JOINED      "joined the cluster as a learner"
#define STARTING    "starting\""
#define STOPPING    "stopping\""
#define OUTRANKED   "the other member has a higher leader priority"

enum {
    SYMPTOMS = 8,
    DEFAULT_PRIORITY = 1,
    PRIORITY_SPREAD_MS = 3000,
    RELAPSE_PAUSE_MS = 13000 /* As in storaged/node/state_reread.c. */
};

static const char *const symptom_names[SYMPTOMS] = {
    "election",        "death of a worker",   "exit", "corruption", "divergence",
    "loss of a lease", "failed health check", "bug"};
static const char *const worker_fields[MONITOR_WORKERS] = {
    "worker=apid pid=", "worker=raftd pid=", "worker=storaged pid="};

/* A message without a symptom is only counted, to show which paths the runs reach. */
static struct {
    const char *text;
    unsigned symptom;
    unsigned count;
} messages[] = {
    {"became leader", SYMPTOM_ELECTION, 0},
    {"worker died", SYMPTOM_DEATH, 0},
    {"this member's state is corrupt", SYMPTOM_CORRUPTION, 0},
    {"skipped a corrupt state or snapshot", SYMPTOM_CORRUPTION, 0},
    {"the Raft log is corrupt", SYMPTOM_CORRUPTION, 0},
    {"the Raft log has lost", SYMPTOM_CORRUPTION, 0},
    {"found a corrupt file", SYMPTOM_CORRUPTION, 0},
    {QUARANTINED, SYMPTOM_CORRUPTION, 0},
    {"this member's state differs", SYMPTOM_DIVERGENCE, 0},
    {MONITOR_DISPUTE, SYMPTOM_DIVERGENCE, 0},
    {"another worker violated the IPC protocol", SYMPTOM_BUG, 0},
    {"IPC protocol violation by worker", SYMPTOM_BUG, 0},
    {RECOVERED, 0, 0},
    {TRANSFERS, 0, 0},
    {JOINED, 0, 0},
    {"snapshot written", 0, 0},
    {MONITOR_INSTALLED, 0, 0},
    {"the last write to the Raft log is invalid", 0, 0},
};

static struct allowance {
    int faults;
    uint64_t until_ms;
} allowances[HOSTS][SYMPTOMS];

/* A member learns of a change late, so it may act on any priority that another has had of late. */
static struct priority {
    unsigned lowest;
    unsigned highest;
    unsigned latest;
    int reloads_due;
    uint64_t unsettled_ms; /* The last time at which a change may have been unable to spread. */
} priorities[HOSTS];
static bool has_yielded; /* Since the last election, a leader has yielded to a higher priority. */

static pid_t workers[HOSTS][COUNT_OF(worker_fields)];
static pid_t killed[HOSTS][MONITOR_WORKERS]; /* The last worker of each kind that a step killed. */
static int outages[HOSTS]; /* The present faults that can keep each node from starting. */
static unsigned deaths[HOSTS];
static bool is_stopping_workers[HOSTS];
static bool is_filling[HOSTS]; /* The disk was filled, and the node has not run out of log yet. */
static uint64_t led_terms[HOSTS]; /* The last term in which each node was the leader. */
static int leader;
static unsigned elections;
static unsigned torn_findings;
static pthread_t thread;
static bool is_stopping;

static struct allowance *allowance_of(int host, unsigned symptom)
{
    return &allowances[host][ffs((int)symptom) - 1];
}

static void extend(struct allowance *allowance, uint64_t delay_ms)
{
    allowance->until_ms = MAX(allowance->until_ms, task_now_ms() + delay_ms + MONITOR_GRACE_MS);
}

static void count_fault(unsigned hosts, unsigned symptoms, int change)
{
    FOR_EACH_HOST(host, hosts) {
        outages[host] += (symptoms & SYMPTOM_LOST_LEASE) != 0 ? change : 0;
        for (unsigned symptom = 1; symptom <= symptoms; symptom <<= 1) {
            if ((symptoms & symptom) != 0) {
                extend(allowance_of(host, symptom), 0);
                allowance_of(host, symptom)->faults += change;
            }
        }
    }
}

void monitor_allow(unsigned hosts, unsigned symptoms)
{
    count_fault(hosts, symptoms, 1);
}

void monitor_forbid(unsigned hosts, unsigned symptoms)
{
    count_fault(hosts, symptoms, -1);
}

/* Returns the time until which the faults so far explain the symptom on the host itself. */
static uint64_t allowed_until_ms(int host, enum symptom symptom)
{
    const struct allowance *allowance = allowance_of(host, symptom);

    return allowance->faults > 0 ? task_now_ms() + MONITOR_GRACE_MS : allowance->until_ms;
}

static bool is_allowed_on(int host, enum symptom symptom)
{
    return task_now_ms() < allowed_until_ms(host, symptom);
}

/* Allows a symptom on all members if its faults hit the leader or the quorum. */
static void spread(enum symptom symptom)
{
    const int voters = __builtin_popcount(machine_hosts(ROLE_VOTER));
    const int members = __builtin_popcount(machine_hosts(ROLES_MEMBER));
    struct allowance *cluster = allowance_of(MONITOR_CLUSTER, symptom);
    uint64_t until_ms = 0;
    int intact = voters;

    FOR_EACH_HOST(host, machine_hosts(ROLES_MEMBER)) {
        intact -= machines[host].role == ROLE_VOTER && is_allowed_on(host, symptom);
        until_ms = MAX(until_ms, allowed_until_ms(host, symptom));
    }
    cluster->until_ms = MAX(cluster->until_ms, allowed_until_ms(leader, symptom));
    if (2 * intact <= members) {
        cluster->until_ms = MAX(cluster->until_ms, until_ms);
    }
}

bool monitor_is_allowed(int host, enum symptom symptom)
{
    if (host > HOST_LAST_MEMBER) {
        return is_allowed_on(host, symptom);
    }
    spread(SYMPTOM_ELECTION);
    spread(SYMPTOM_LOST_LEASE);
    /* A follower that comes back must not depose the leader. */
    return is_allowed_on(MONITOR_CLUSTER, symptom) ||
           (symptom != SYMPTOM_ELECTION && is_allowed_on(host, symptom));
}

void monitor_report(int host, enum symptom symptom, const char *evidence)
{
    check_that(monitor_is_allowed(host, symptom), "unexplained %s: host %d: %s",
               symptom_names[ffs((int)symptom) - 1], host, evidence);
}

static uint64_t number_after(const char *message, const char *name)
{
    const char *at = strstr(message, name);

    check_that(at != NULL, "a message lacks%s: %s", name, message);
    return strtoull(at + strlen(name), NULL, 10);
}

static void record_election(int host, const char *message)
{
    const uint64_t term = number_after(message, " term=");

    for (int other = 1; other <= HOST_LAST_MEMBER; other++) {
        check_that(led_terms[other] != term, "a term has two elections: hosts %d and %d", host,
                   other);
    }
    led_terms[host] = term;
    leader = term >= led_terms[leader] ? host : leader;
    elections++;
    has_yielded = false;
}

void monitor_note_priority(int host, unsigned priority)
{
    priorities[host].lowest = MIN(priorities[host].lowest, priority);
    priorities[host].highest = MAX(priorities[host].highest, priority);
    priorities[host].latest = priority;
    priorities[host].reloads_due++;
}

void monitor_note_reload(int host)
{
    priorities[host].reloads_due--;
    priorities[host].unsettled_ms = task_now_ms();
}

static void settle_priorities(void)
{
    for (int host = 1; host <= HOST_LAST_MEMBER; host++) {
        struct priority *priority = &priorities[host];

        if (priority->reloads_due > 0 || is_allowed_on(host, SYMPTOM_ELECTION) ||
            is_allowed_on(MONITOR_CLUSTER, SYMPTOM_ELECTION)) {
            priority->unsettled_ms = task_now_ms();
        } else if (task_now_ms() > priority->unsettled_ms + PRIORITY_SPREAD_MS) {
            priority->lowest = priority->highest = priority->latest;
        }
    }
}

static bool may_be_outranked(int host)
{
    FOR_EACH_HOST(other, machine_hosts(ROLES_MEMBER)) {
        if (other != host && priorities[other].highest > priorities[host].lowest) {
            return true;
        }
    }
    return false;
}

/* A leader has voted for itself, and could otherwise vote again in the same term. */
static void check_vote(int host, const char *message)
{
    const uint64_t term = number_after(message, " term=");

    check_that(led_terms[host] == 0 || term > led_terms[host] ||
                   (term == led_terms[host] && strstr(message, " vote=0 ") == NULL),
               "a member has forgotten its vote: host %d: %s", host, message);
}

void monitor_expect_death(int host, enum monitor_worker worker, pid_t pid)
{
    killed[host][worker] = pid;
}

static bool names_killed_worker(int host, const char *message)
{
    const char *field = strstr(message, " pid=");

    for (size_t i = 0; field != NULL && i < MONITOR_WORKERS; i++) {
        if (killed[host][i] != 0 && number_after(field, " pid=") == (uint64_t)killed[host][i]) {
            return true;
        }
    }
    return false;
}

/* If the leader is in quarantine too, a member may pause before it restarts with its own files. */
static void allow_relapse_pause(int host)
{
    static const enum symptom symptoms[] = {SYMPTOM_ELECTION, SYMPTOM_DEATH, SYMPTOM_CORRUPTION,
                                            SYMPTOM_LOST_LEASE, SYMPTOM_UNHEALTHY};

    for (size_t i = 0; is_allowed_on(leader, SYMPTOM_CORRUPTION) && i < COUNT_OF(symptoms); i++) {
        extend(allowance_of(host, symptoms[i]), RELAPSE_PAUSE_MS);
    }
}

/* Returns true if the symptom in a message has a cause that needs no allowance. */
static bool is_expected(int host, unsigned symptom, const char *message)
{
    return (symptom == SYMPTOM_DEATH && names_killed_worker(host, message)) ||
           (symptom == SYMPTOM_ELECTION && host <= HOST_LAST_MEMBER && has_yielded);
}

void monitor_note_full_disk(int host)
{
    is_filling[host] = true;
}

static void examine(int host, const char *message)
{
    for (size_t i = 0; i < COUNT_OF(worker_fields); i++) {
        const char *field = strstr(message, worker_fields[i]);

        if (field != NULL) {
            workers[host][i] = (pid_t)strtol(field + strlen(worker_fields[i]), NULL, 10);
        }
    }
    if (strncmp(message, STARTING, strlen(STARTING)) == 0 ||
        strncmp(message, STOPPING, strlen(STOPPING)) == 0) {
        is_stopping_workers[host] = strncmp(message, STOPPING, strlen(STOPPING)) == 0;
    }
    if (is_filling[host] && strstr(message, "not enough disk space for the log") != NULL) {
        is_filling[host] = false;
        step_note_fault(true);
    }
    /* A graceful stop waits only for a limited time for requests, which any fault can delay. */
    if (strstr(message, "worker=apid") != NULL && strstr(message, "shutdown timed out") != NULL) {
        return;
    }
    /* A worker that starts just before a long pause of its machine gives up, and is restarted. */
    if (strstr(message, "did not complete the startup handshake") != NULL &&
        is_allowed_on(host, SYMPTOM_LOST_LEASE)) {
        extend(allowance_of(host, SYMPTOM_DEATH), 0);
    }
    for (size_t i = 0; i < COUNT_OF(messages); i++) {
        if (strncmp(message, messages[i].text, strlen(messages[i].text)) != 0) {
            continue;
        }
        messages[i].count++;
        if (messages[i].symptom != 0 && !is_expected(host, messages[i].symptom, message)) {
            monitor_report(host, messages[i].symptom, message);
        }
        if (messages[i].symptom == SYMPTOM_ELECTION && host <= HOST_LAST_MEMBER) {
            record_election(host, message);
        } else if (strcmp(messages[i].text, RECOVERED) == 0) {
            check_vote(host, message);
        } else if (strcmp(messages[i].text, JOINED) == 0) {
            led_terms[host] = 0;
            is_stopping_workers[host] = false;
        } else if (strcmp(messages[i].text, QUARANTINED) == 0) {
            allow_relapse_pause(host);
        } else if (strcmp(messages[i].text, TRANSFERS) == 0 && strstr(message, OUTRANKED) != NULL) {
            has_yielded |= may_be_outranked(host);
        }
        deaths[host] += messages[i].symptom == SYMPTOM_DEATH;
    }
}

/*
 * Another fault can postpone the end of a failed start, the report of a corruption, and the restart
 * that ends its repair.
 */
static void extend_grace(void)
{
    for (int host = 1; host < HOSTS; host++) {
        if (outages[host] > 0 && is_allowed_on(host, SYMPTOM_EXIT)) {
            count_fault(HOST_BIT(host), SYMPTOM_EXIT | SYMPTOM_DEATH, 0);
        }
        if (outages[host] > 0 && monitor_is_allowed(host, SYMPTOM_CORRUPTION)) {
            count_fault(HOST_BIT(host), SYMPTOM_CORRUPTION, 0);
            allowance_of(host, SYMPTOM_DEATH)->until_ms =
                allowance_of(host, SYMPTOM_CORRUPTION)->until_ms;
        }
    }
}

static void *follow(void *ctx)
{
    static const char field[] = " msg=\"";
    FILE *log = ctx;
    char *line = NULL;
    size_t capacity = 0;

    while (!is_stopping) {
        task_sleep_ms(TASK_POLL_MS);
        extend_grace();
        spread(SYMPTOM_ELECTION);
        spread(SYMPTOM_LOST_LEASE);
        settle_priorities();
        clearerr(log);
        while (getline(&line, &capacity, log) > 0) {
            const char *message = strstr(line, field);
            char *after_time;
            int host;

            (void)strtod(line, &after_time);
            host = (int)strtol(after_time, NULL, 10);
            if (host != 0 && message != NULL) {
                examine(host, message + strlen(field));
            } else if (strstr(line, MONITOR_ERASED) != NULL) {
                led_terms[number_after(line, MONITOR_ERASED)] = 0;
            }
            torn_findings += host == 0 && strstr(line, " looks torn, ") != NULL;
        }
    }
    free(line);
    (void)fclose(log);
    return NULL;
}

/* Without this check, rewording a message would silently turn its symptom off. */
static void check_messages_exist(void)
{
    size_t len_bytes;
    char *program = files_read(CONFIG_PROGRAM, &len_bytes);

    for (size_t i = 0; i < COUNT_OF(messages); i++) {
        check_that(memmem(program, len_bytes, messages[i].text, strlen(messages[i].text)) != NULL,
                   "metastore lacks the message \"%s\"; update " __FILE__, messages[i].text);
    }
    free(program);
}

void monitor_start(void)
{
    FILE *log = fopen(SIM_ROOT "/log", "re");

    check_that(log != NULL, "cannot open the simulator's log");
    check_messages_exist();
    for (int host = 0; host < HOSTS; host++) {
        priorities[host].lowest = priorities[host].highest = priorities[host].latest =
            DEFAULT_PRIORITY;
    }
    thread = task_start(follow, log);
}

int monitor_leader(void)
{
    return leader;
}

bool monitor_is_stopping(int host)
{
    return is_stopping_workers[host];
}

bool monitor_has_led(int host)
{
    return led_terms[host] != 0;
}

unsigned monitor_torn_findings(void)
{
    return torn_findings;
}

unsigned monitor_deaths(int host)
{
    return deaths[host];
}

unsigned monitor_elections(void)
{
    return elections;
}

unsigned monitor_count(const char *text)
{
    size_t i = 0;

    while (strcmp(messages[i].text, text) != 0) {
        check_that(++i < COUNT_OF(messages), "the monitor does not follow a message: %s", text);
    }
    return messages[i].count;
}

pid_t monitor_worker(int host, enum monitor_worker worker)
{
    return workers[host][worker];
}

void monitor_finish(void)
{
    is_stopping = true;
    (void)pthread_join(thread, NULL);
    check_that(leader != 0 && workers[leader][0] != 0, "the logs name no leader or no worker");
    for (size_t i = 0; i < COUNT_OF(messages); i++) {
        task_note("count: %u log: %s", messages[i].count, messages[i].text);
    }
}
