"""Locks and elections, also against etcdctl's."""
import signal

from fixture import CONDITION, CTL, LOST, NOT_FOUND, NodeCase, needs_etcd


class Locks(NodeCase):
    def await_contenders(self, count):
        self.ctl("watch", "name/", "--since=1", f"--limit={count}")

    def test_the_status_is_the_commands_and_the_lock_is_released(self):
        self.ctl("lock", "name", "--", "sh", "-c", "exit 42", status=42)
        self.ctl("lock", "name", "--wait=0", "--", "./nothing", status=127)
        self.assertEqual(self.ctl("lock", "name", "--", "cat", stdin="passed on"), "passed on")
        self.assertEqual(self.ctl("lease", "list") + self.ctl("list"), "")

    def test_one_at_a_time(self):
        self.ctl("put", "n", "0")
        add = '"$0" put n $(($("$0" get n) + 1))'
        for contender in [self.spawn(CTL, "lock", "name", "--", "sh", "-c", add, CTL) for _ in range(6)]:
            self.assertEqual(contender.status(), 0)
        self.assertEqual(self.raw("get", "n"), "6")

    def test_signals_end_the_waiting_or_reach_the_command(self):
        holder = self.spawn(CTL, "lock", "name", "--", "sh", "-c", "trap 'exit 9' TERM; echo in; read line")
        holder.line()
        waiter = self.spawn(CTL, "lock", "name")
        self.await_contenders(2)
        self.ctl("lock", "name", "--wait=0", status=CONDITION)
        self.assertEqual(waiter.stop(), 128 + signal.SIGTERM)
        self.assertEqual(holder.stop(), 9)
        self.assertEqual(self.ctl("list"), "")

    def test_nohup_is_heeded(self):
        holder = self.spawn("nohup", CTL, "lock", "name")
        holder.line()
        holder.send_signal(signal.SIGHUP)
        self.ctl("lock", "name", "--wait=1", status=CONDITION)

    def test_a_lost_lock_ends_the_command_and_its_children(self):
        holder = self.spawn(CTL, "lock", "name", "--", "sh", "-c", "echo $METASTORECTL_KEY; cat; true")
        self.ctl("del", holder.line())
        self.assertEqual((holder.status(), holder.line()), (LOST, ""))

    def test_a_holder_that_is_cut_off_kills_a_command_that_does_not_listen(self):
        holder = self.spawn(CTL, "lock", "name", "--ttl=1", "--", "sh", "-c", "trap '' TERM; echo in; cat")
        holder.line()
        self.freeze(self.node)
        self.assertEqual((holder.status(), holder.line()), (LOST, ""))

    def test_the_command_dies_with_the_holder(self):
        holder = self.spawn(CTL, "lock", "name", "--", "sh", "-c", "echo in; exec cat")
        holder.line()
        holder.kill()
        self.assertEqual(holder.line(), "")

    def test_elect(self):
        self.ctl("elect", "name", status=NOT_FOUND)
        observer = self.spawn(CTL, "elect", "name", "--follow")
        first = self.spawn(CTL, "elect", "name", "first")
        self.assertEqual(observer.line(), "first")
        self.spawn(CTL, "elect", "name", "second", "--", "cat")
        self.await_contenders(2)
        self.assertEqual(self.json("elect", "name")[0]["key"], first.line())
        self.assertEqual(first.stop(), 0)
        self.assertEqual(observer.line(), "second")

    @needs_etcd
    def test_the_lock_is_etcdctls(self):
        ours = self.spawn(CTL, "lock", "name")
        ours.line()
        theirs = self.spawn("etcdctl", "--endpoints", self.node.url, "lock", "name", "--",
                            "sh", "-c", '"$0" list --count; "$0" lock name --wait=0; echo $?', CTL)
        self.await_contenders(2)
        ours.stop()
        self.assertEqual((theirs.line(), theirs.line()), ("count 1", str(CONDITION)))

    @needs_etcd
    def test_the_election_is_etcdctls(self):
        theirs = self.spawn("etcdctl", "--endpoints", self.node.url, "elect", "name", "theirs")
        theirs.line()
        ours = self.spawn(CTL, "elect", "name", "ours")
        self.await_contenders(2)
        self.assertEqual(self.raw("elect", "name"), "theirs")
        theirs.stop()
        observer = self.spawn("etcdctl", "--endpoints", self.node.url, "elect", "--listen", "name")
        self.assertEqual((observer.line(), observer.line()), (ours.line(), "ours"))
