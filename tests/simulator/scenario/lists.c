#include "tests/simulator/scenario/lists.h"

#include <string.h>

#include "tests/simulator/scenario/machine.h"
#include "tests/simulator/scenario/task.h"
#include "tests/support/files.h"

enum {
    READ_MS = 1000 /* The time in which a node reads a changed file. */
};

static unsigned declared;
static unsigned ever_declared;

static struct list {
    unsigned hosts;
    uint64_t changed_ms;
    uint64_t delay_ms;
} lists[HOSTS];

void lists_deliver(int host)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static const char temporary[] = SIM_ROOT "/new.list";
    char text[sizeof(struct urls) * 2];
    unsigned hosts;
    unsigned former;

    (void)pthread_mutex_lock(&lock);
    hosts = declared;
    /* As in the chart, a short list names the nodes that may still have the data. */
    former = __builtin_popcount(hosts) < 3 ? ever_declared & ~hosts : 0;
    files_path(text, sizeof(text), "%s\n%s%s", machine_named_urls(hosts).text,
               machine_named_urls(former).text, former != 0 ? "\n" : "");
    files_write(temporary, text, strlen(text));
    check_that(rename(temporary, machines[host].list_file) == 0, "cannot replace a list file");
    if (lists[host].hosts != hosts) {
        lists[host].hosts = hosts;
        lists[host].changed_ms = task_now_ms();
        task_note("host %d gets the list %s", host, machine_named_urls(hosts).text);
    }
    (void)pthread_mutex_unlock(&lock);
}

static void *deliver_late(void *ctx)
{
    const struct list *list = ctx;

    task_sleep_ms(list->delay_ms);
    lists_deliver((int)(list - lists));
    return NULL;
}

void lists_declare(unsigned hosts, uint64_t *random)
{
    const unsigned members = machine_hosts(ROLES_MEMBER);
    const unsigned longest_ms = members != 0 ? ONE_OF_NUMBERS(random, 1, 1, 1500, 8000) : 0;

    declared = hosts;
    ever_declared |= hosts;
    FOR_EACH_HOST(host, members) {
        const bool is_listed = (hosts & HOST_BIT(host)) != 0;

        if (config.membership == CONFIG_BY_FLAG && is_listed) {
            machine_configure(host, machines[host].role, hosts);
        } else if (config.membership == CONFIG_BY_FILE && (is_listed || task_one_in(random, 2))) {
            lists[host].delay_ms = test_random_below(random, longest_ms);
            (void)pthread_detach(task_start(deliver_late, &lists[host]));
        }
    }
}

bool lists_have_arrived(void)
{
    FOR_EACH_HOST(host, config.membership == CONFIG_BY_FILE ? declared : 0) {
        if (lists[host].hosts != declared || task_now_ms() < lists[host].changed_ms + READ_MS) {
            return false;
        }
    }
    return true;
}

unsigned lists_on(int host)
{
    return lists[host].hosts;
}
