/*
 * Runs a build that supports only cluster version 1 against data of a later version.
 */
#include <signal.h>

#include "tests/system/members_fixture.h"

MEMBERS_SUITE(upgrade);

Test(upgrade, older_build_stops_when_it_receives_a_newer_snapshot)
{
    char binary[FILES_PATH_BYTES];
    char path[FILES_PATH_BYTES];
    char names[1][256];

    short_log = true;
    spawn(1, peer_urls(1, 0), false);
    wait_log(1, "cluster version raised");
    while (status_number_at(1, "first_index") < 20) {
        put(1, "/k", "v");
    }
    /*
     * Restart raftd to clear its cache of log entries. The compacted entries are then unavailable,
     * so raftd must send a snapshot.
     */
    (void)admin_kill_worker(&peers[1].node, "raftd", SIGKILL);
    put(1, "/k", "v");
    ASSERT_CTL(ctl(1, "member add 2 %s --learner", peers[2].url), 0);
    files_path(binary, sizeof(binary), "%s-v1", node_binary());
    peers[2].node.binary = binary;
    spawn(2, peer_urls(1, 2, 0), true);
    expect_exit(2, 1);
    cr_assert(node_log_has(&peers[2].node, "from a peer requires cluster version 3"));
    files_path(path, sizeof(path), "%s/snap", peers[2].node.node_dir);
    cr_assert_eq(files_list(path, "", names, 1), 0);

    peers[2].node.binary = NULL;
    spawn(2, peer_urls(1, 2, 0), true);
    expect_value(2, "/k", "v", false);
    finish(1, 2, 0);
}
