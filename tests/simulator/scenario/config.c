#include "tests/simulator/scenario/config.h"

#include <string.h>

#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

struct config config;

static void draw_backends(uint64_t *random)
{
    enum {
        ROCKS_ENGINE = 1,
        ROCKS_LOG = 2
    };
    const bool is_mixed = task_one_in(random, 4);
    unsigned choice = 0;

    for (int host = 1; host < HOSTS; host++) {
        if (MS_ROCKSDB && (host == 1 || is_mixed)) {
            choice = ONE_OF_NUMBERS(random, 0, 0, 0, 0, 0, ROCKS_ENGINE, ROCKS_LOG,
                                    ROCKS_ENGINE | ROCKS_LOG);
        }
        files_path(config.backends[host], sizeof(config.backends[host]),
                   "--storage %s --raft-log %s",
                   (choice & ROCKS_ENGINE) != 0 ? "rocksdb" : "memory",
                   (choice & ROCKS_LOG) != 0 ? "rocksdb" : "wal");
    }
}

static void draw_options(uint64_t *random)
{
    FILE *out = fmemopen(config.options, sizeof(config.options), "w");

    check_that(out != NULL, "no memory for the options");
    (void)fputs(task_one_in(random, 6) ? "--cluster-key-file " CONFIG_KEY_FILE
                                       : "--peer-allow-plaintext",
                out);
    (void)fprintf(out, " --heartbeat-interval %u", ONE_OF_NUMBERS(random, 100, 200, 200, 200));
    (void)fprintf(out, " --request-timeout 2s --read-mode %s",
                  task_one_in(random, 3) ? "lease" : "safe");
    (void)fprintf(out, " --api-workers %u", ONE_OF_NUMBERS(random, 1, 1, 1, 1, 1, 1, 2, 3));
    (void)fprintf(out, " --snapshot-count %u", ONE_OF_NUMBERS(random, 20, 50, 100, 10000));
    (void)fprintf(out, " --snapshot-catch-up-entries %u", config.catch_up_entries);
    (void)fprintf(out, " --liveness-deadline %u", ONE_OF_NUMBERS(random, 2000, 7000));
    (void)fprintf(out, " --history %u --history-retention 0", config.history);
    (void)fprintf(out, " --state-check-interval %us", config.checks_state_often ? 5 : 300);
    (void)fprintf(out, " --auth-token-ttl %us", ONE_OF_NUMBERS(random, 3, 3600));
    (void)fprintf(out, " --rocksdb-write-buffer %uM", ONE_OF_NUMBERS(random, 1, 16));
    (void)fprintf(out, " --watch-progress-notify-interval %ums",
                  ONE_OF_NUMBERS(random, 100, 1000, 600000));
    (void)fclose(out);
}

static void draw_membership(const char *wanted, uint64_t *random)
{
    static const char *const names[] = {[CONFIG_BY_IDS] = "ids",
                                        [CONFIG_BY_NAMES] = "names",
                                        [CONFIG_BY_FLAG] = "flag",
                                        [CONFIG_BY_FILE] = "file"};

    config.membership =
        ONE_OF_NUMBERS(random, CONFIG_BY_IDS, CONFIG_BY_IDS, CONFIG_BY_NAMES, CONFIG_BY_NAMES,
                       CONFIG_BY_FLAG, CONFIG_BY_FILE, CONFIG_BY_FILE, CONFIG_BY_FILE);
    for (unsigned i = 0; wanted != NULL && strcmp(names[config.membership], wanted) != 0; i++) {
        check_that(i < COUNT_OF(names), "no such membership: %s", wanted);
        config.membership = i;
    }
    config.is_automatic = config.membership >= CONFIG_BY_FLAG;
    task_note("config: membership=%s", names[config.membership]);
}

void config_draw(const char *membership, uint64_t random)
{
    config.nodes = (int)ONE_OF_NUMBERS(&random, 1, 3, 3, 3, 3, 3, 3, 5);
    config.has_auth = task_one_in(&random, 3);
    config.has_zones = task_one_in(&random, 4);
    draw_membership(membership, &random);
    config.checks_state_often = task_one_in(&random, 3);
    config.has_scheduled_backups = task_one_in(&random, 6);
    config.starts_old = task_one_in(&random, 6) && files_exist(CONFIG_OLD_PROGRAM);
    config.pause_max_ms = ONE_OF_NUMBERS(&random, 500, 2000, 2000, 2000, 4000, 4000);
    config.ballast_bytes = ONE_OF_NUMBERS(&random, 10, 1000, 5000, 50000);
    config.history = ONE_OF_NUMBERS(&random, 10, 100, 100000);
    config.catch_up_entries = ONE_OF_NUMBERS(&random, 0, 10, 200);
    config.is_one_rack = task_one_in(&random, 5);
    draw_options(&random);
    draw_backends(&random);
    config.new_hosts =
        task_one_in(&random, 2) ? (unsigned)test_random_below(&random, HOST_BIT(HOSTS)) : 0;
    task_note("config: nodes=%d auth=%d backups=%d old=%d pause_max_ms=%u ballast_bytes=%u %s",
              config.nodes, config.has_auth, config.has_scheduled_backups, config.starts_old,
              config.pause_max_ms, config.ballast_bytes, config.options);
}
