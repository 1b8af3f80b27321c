#include "tests/simulator/scenario/disk_files.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/membership.h"
#include "tests/simulator/scenario/monitor.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

enum {
    FILES_MAX = 256,
    SECTOR_BYTES = 512
};

struct listing {
    char paths[FILES_MAX][FILES_PATH_BYTES];
    unsigned count;
};

static unsigned corrupted_hosts;
static unsigned unrepaired_hosts;
static uint64_t diverged_until_ms;

static int by_name(const FTSENT **a, const FTSENT **b)
{
    return strcmp((*a)->fts_name, (*b)->fts_name);
}

/* Lists the regular files that match and are not empty. */
static void list_files(int host, const char *pattern, struct listing *out)
{
    FTS *walk = fts_open((char *[]){machines[host].dir, machines[host].memory_dir, NULL},
                         FTS_PHYSICAL | FTS_NOCHDIR, by_name);

    check_that(walk != NULL, "cannot list %s", machines[host].dir);
    out->count = 0;
    for (const FTSENT *entry = fts_read(walk); entry != NULL; entry = fts_read(walk)) {
        if (entry->fts_info == FTS_F && entry->fts_statp->st_size > 0 &&
            fnmatch(pattern, entry->fts_path, FNM_EXTMATCH) == 0) {
            check_that(out->count < FILES_MAX, "too many files: %s", machines[host].dir);
            files_path(out->paths[out->count++], FILES_PATH_BYTES, "%s", entry->fts_path);
        }
    }
    (void)fts_close(walk);
}

unsigned disk_files_count(int host, const char *pattern)
{
    struct listing listing;

    list_files(host, pattern, &listing);
    return listing.count;
}

static void corrupt_file(const char *path, uint64_t *random)
{
    size_t len_bytes;
    char *data = files_read(path, &len_bytes);
    size_t used_bytes = len_bytes;
    size_t offset;

    while (used_bytes > 1 && data[used_bytes - 1] == 0) {
        used_bytes--;
    }
    offset = test_random_below(random, used_bytes);
    switch (test_random_below(random, 4)) {
    case 0:
        task_note("deleting %s", path);
        check_that(unlink(path) == 0, "cannot delete %s", path);
        break;
    case 1:
        task_note("truncating %s to %zu of %zu bytes", path, offset, used_bytes);
        files_write(path, data, offset);
        break;
    case 2:
        task_note("zeroing %s at byte %zu of %zu", path, offset, used_bytes);
        memset(data + offset, 0, MIN(SECTOR_BYTES, len_bytes - offset));
        files_write(path, data, len_bytes);
        break;
    default:
        task_note("flipping a bit of %s at byte %zu of %zu", path, offset, used_bytes);
        data[offset] ^= 1;
        files_write(path, data, len_bytes);
    }
    free(data);
}

/* Makes the log mark durable, without which corruption can look exactly like a torn write. */
static void power_off_synced(int host)
{
    char path[FILES_PATH_BYTES];
    size_t len_bytes;
    char *mark;

    files_path(path, sizeof(path), "%s/log-mark", machines[host].dir);
    machine_hold(host, HOLD_KILLED);
    mark = files_read(path, &len_bytes);
    machine_hold(host, HOLD_OFF);
    machine_release(host, HOLD_KILLED);
    files_write(path, mark, len_bytes);
    free(mark);
}

bool disk_files_may_lose(int host)
{
    const int voters = __builtin_popcount(machine_hosts(ROLE_VOTER));

    return (corrupted_hosts & HOST_BIT(host)) == 0 &&
           __builtin_popcount(corrupted_hosts) < (voters - 1) / 2;
}

bool disk_files_may_keep_only(unsigned hosts)
{
    return 2 * __builtin_popcount(corrupted_hosts & hosts) <= __builtin_popcount(hosts);
}

static void begin_corruption(const struct step *step)
{
    corrupted_hosts |= step->hosts;
    unrepaired_hosts |= step->hosts;
    monitor_allow(step->hosts, SYMPTOM_CORRUPTION | SYMPTOM_DEATH);
}

bool disk_files_corrupt(struct step *step)
{
    struct listing files;

    if (!disk_files_may_lose(step->host) || machines[step->host].pid == 0) {
        return false;
    }
    begin_corruption(step);
    power_off_synced(step->host);
    list_files(step->host, task_one_in(&step->random, 3) ? "*" : "*.@(wal|snap|sst|log)", &files);
    check_that(files.count > 0, "host %d has no data", step->host);
    corrupt_file(files.paths[test_random_below(&step->random, files.count)], &step->random);
    machine_release(step->host, HOLD_OFF);
    rpc_await_serving(step->host);
    unrepaired_hosts &= ~step->hosts;
    return true;
}

/* Flips a bit in each copy of the canary in a memory engine. Returns false if there is none. */
static bool change_canary(const char *path)
{
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    const off_t bytes = lseek(fd, 0, SEEK_HOLE);
    char *data = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    bool is_changed = false;

    if (data != MAP_FAILED) {
        for (char *at = data; (at = memmem(at, data + bytes - at, CONFIG_CANARY_VALUE,
                                           strlen(CONFIG_CANARY_VALUE))) != NULL;) {
            *at ^= 1;
            is_changed = true;
        }
        (void)munmap(data, bytes);
    }
    (void)close(fd);
    return is_changed;
}

static bool serves_canary(struct client *client)
{
    const struct v3_range_response *range =
        rpc_call(client, V3_CALL_RANGE,
                 &(struct v3_range_request){.key = ms_bytes_of_text(CONFIG_CANARY_KEY)});

    return range != NULL && range->kvs.count == 1 &&
           range->kvs.items->value.data[0] == CONFIG_CANARY_VALUE[0];
}

bool disk_files_diverge(struct step *step)
{
    const unsigned disputes = monitor_count(MONITOR_DISPUTE);
    const unsigned copies = monitor_count(MONITOR_INSTALLED);
    struct listing files;
    struct client client;

    list_files(step->host, "*/data.mdb", &files);
    /* A leader, or the successor of one that is down, could send its state to the majority. */
    if (!config.checks_state_often || !disk_files_may_lose(step->host) ||
        step->host == monitor_leader() || machines[monitor_leader()].pid == 0 || files.count != 1 ||
        !change_canary(files.paths[0])) {
        return false;
    }
    begin_corruption(step);
    diverged_until_ms = UINT64_MAX;
    monitor_allow(RPC_ANY_MEMBER, SYMPTOM_DIVERGENCE);
    rpc_init(&client, step->hosts, "tester");
    while (!serves_canary(&client)) {
        /*
         * A copy is no evidence, so the members cannot tell this case from one in which the sender
         * is wrong. The operator must choose.
         */
        if (monitor_count(MONITOR_DISPUTE) > disputes &&
            monitor_count(MONITOR_INSTALLED) > copies) {
            task_note("count: 1 ties that the operator breaks");
            membership_replace_volume(step);
            break;
        }
        task_sleep_ms(RPC_RETRY_MS);
    }
    client_fini(&client);
    monitor_forbid(RPC_ANY_MEMBER, SYMPTOM_DIVERGENCE);
    diverged_until_ms = task_now_ms();
    unrepaired_hosts &= ~step->hosts;
    return true;
}

bool disk_files_was_diverged(uint64_t since_ms)
{
    return diverged_until_ms > since_ms;
}

void disk_files_set_lost(unsigned hosts, bool is_lost)
{
    unrepaired_hosts = (unrepaired_hosts & ~hosts) | (is_lost ? hosts : 0);
}

unsigned disk_files_unrepaired(void)
{
    return unrepaired_hosts;
}

bool disk_files_clone(struct step *step)
{
    const unsigned symptoms = SYMPTOM_DEATH | SYMPTOM_EXIT | SYMPTOM_CORRUPTION;
    const struct machine *original = &machines[step->host];
    const enum hold hold = task_one_in(&step->random, 3) ? HOLD_OFF : HOLD_KILLED;
    struct client client;

    /* The copy of a sole voter is a working cluster. */
    if (machine_hosts(ROLE_VOTER) == step->hosts) {
        return false;
    }
    machine_hold(step->host, hold);
    machine_hold(HOST_CLONE, HOLD_OFF);
    files_copy_tree(original->dir, machines[HOST_CLONE].dir);
    machine_release(HOST_CLONE, HOLD_OFF);

    monitor_allow(HOST_BIT(HOST_CLONE), symptoms);
    machines[HOST_CLONE].backends = original->backends;
    machine_install(HOST_CLONE, ROLE_OUTSIDER, "%s", original->cluster_options);
    task_sleep_ms(ONE_OF_NUMBERS(&step->random, 0, 2000)); /* Either of the two may be first. */
    machine_release(step->host, hold);
    rpc_await_serving(step->host);
    step_wait(step);
    rpc_init(&client, HOST_BIT(HOST_CLONE), "tester");
    check_that(!serves_canary(&client), "a clone acts as a member: of host %d", step->host);
    client_fini(&client);
    machine_erase(HOST_CLONE);
    monitor_forbid(HOST_BIT(HOST_CLONE), symptoms);
    return true;
}
