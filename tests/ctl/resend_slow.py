"""etcd's Go client writes with short deadlines through three members, whose workers are paused and killed."""
import itertools
import json
import os
import select
import signal

from fixture import CTL, Case, suspend, until

CLIENT = os.path.join(os.path.dirname(CTL), "tests", "ctl", "resend_client")
WRITES = 100000
PAUSE_S = 0.3  # longer than every deadline


class Resend(Case):
    def test_no_write_is_applied_twice(self):
        nodes = self.start_cluster(3, "--restart-intensity=1000")
        self.ctl("del", "/absent", "--prefix")  # waits for a leader
        client = self.spawn(CLIENT, str(WRITES), *(node.url for node in nodes))

        def is_written():
            return select.select([client.stdout], [], [], PAUSE_S)[0]

        names = "storaged", "raftd", "apid"
        for node, name, ending in itertools.cycle(itertools.product(nodes, names, (signal.SIGCONT, signal.SIGKILL))):
            pid = self.worker(node, name)
            suspend(pid)
            is_written()
            os.kill(pid, ending)
            until(lambda: ending == signal.SIGCONT or self.worker(node, name) != pid)
            if is_written():
                break
        client.line()
        client.stdin.close()
        counts = json.loads(client.line())
        print(counts)
        self.assertEqual(counts.keys() - {"failed"}, {"acknowledged", "failed but applied"})
