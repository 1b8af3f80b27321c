#include "tests/simulator/scenario/actions.h"

#include "tests/simulator/scenario/disk_files.h"
#include "tests/simulator/scenario/quorum.h"
#include "tests/simulator/scenario/rpc.h"
#include "tests/simulator/scenario/task.h"

bool actions_choose_spare(struct step *step)
{
    const unsigned unused = machine_hosts(ROLE_UNUSED) & RPC_ANY_MEMBER;

    step->spare = unused != 0 ? machine_any(unused, &step->random) : 0;
    return unused != 0;
}

void actions_change(struct step *step, const char *verb, uint64_t id, const char *rest)
{
    const int via = machine_any(machine_hosts(ROLE_VOTER), &step->random);

    step_announce_change();
    (void)(task_one_in(&step->random, 3)
               ? process_ctl("-S %s --timeout 4 member %s %" PRIu64 " %s", machines[via].dir, verb,
                             id, rest)
               : RPC_CLUSTER_CTL("member %s %" PRIu64 " %s", verb, id, rest));
    task_sleep_ms(test_random_below(&step->random, RPC_RETRY_MS));
}

bool actions_resize_by_command(unsigned hosts)
{
    step_announce_change();
    return process_wait(process_start(
               0, CONFIG_PROGRAM " --resize-cluster --initial-cluster %s %s --sandbox off",
               machine_named_urls(hosts).text, config.options)) == 0;
}

/* As in etcd, a node that looks up its id exits if it finds none. */
unsigned actions_joiner_symptoms(void)
{
    return config.membership == CONFIG_BY_NAMES ? SYMPTOM_EXIT : 0;
}

void actions_start_new_node(struct step *step, int host, uint64_t id, unsigned listed)
{
    machines[host].id = id;
    /* Argo CD renders the chart without --join. */
    machines[host].joins = config.membership != CONFIG_BY_FILE || task_one_in(&step->random, 4);
    monitor_allow(HOST_BIT(host), actions_joiner_symptoms());
    step_announce_change();
    machine_configure(host, ROLE_CHANGING, listed);
    quorum_watch_new_node(host);
}

void actions_lose_volume(int host)
{
    task_note("host %d loses its volume", host);
    disk_files_set_lost(HOST_BIT(host), true);
    machine_erase(host);
}

void actions_begin_leaving(unsigned hosts)
{
    disk_files_set_lost(hosts, true);
    monitor_allow(hosts, ACTIONS_LEAVING);
}

void actions_end_leaving(unsigned hosts)
{
    monitor_forbid(hosts, ACTIONS_LEAVING);
    disk_files_set_lost(hosts, false);
}

void actions_erase(unsigned hosts)
{
    step_sleep_ms(0); /* A trial that has cost the quorum must not see a new fault. */
    FOR_EACH_HOST(host, hosts) {
        machine_erase(host);
    }
}
