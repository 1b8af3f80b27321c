"""Tests of locks and elections, including interoperability with etcdctl."""
import os
import pty
import signal
import subprocess
import sys

from fixture import CONDITION, CTL, LOST, NOT_FOUND, NodeCase, Process, needs_etcd, until

# Its children are in its process group, in another group and in another session. All hold its standard output.
FAMILY = "sleep 600 & timeout 600 sleep 600 & setsid sh -c 'echo $METASTORECTL_KEY $0; exec sleep 600' $PPID & wait"


class Locks(NodeCase):
    def await_contenders(self, count):
        self.ctl("watch", "name/", "--since=1", f"--limit={count}")

    def test_lock_returns_the_exit_status_of_the_command_and_is_released(self):
        self.ctl("lock", "name", "--", "sh", "-c", "exit 42", status=42)
        self.ctl("lock", "name", "--wait=0", "--", "./nothing", status=127)
        self.assertEqual(self.ctl("lock", "name", "--", "cat", stdin="passed on"), "passed on")
        self.assertEqual(self.ctl("lease", "list") + self.ctl("list"), "")

    def test_lock_is_mutually_exclusive(self):
        self.ctl("put", "n", "0")
        add = '"$0" put n $(($("$0" get n) + 1))'
        for contender in [self.spawn(CTL, "lock", "name", "--", "sh", "-c", add, CTL) for _ in range(6)]:
            self.assertEqual(contender.status(), 0)
        self.assertEqual(self.raw("get", "n"), "6")

    def test_signal_stops_a_waiter_and_is_forwarded_by_the_holder(self):
        holder = self.spawn(CTL, "lock", "name", "--", "sh", "-c", "trap 'exit 9' TERM; echo in; read line")
        holder.line()
        waiter = self.spawn(CTL, "lock", "name")
        self.await_contenders(2)
        self.ctl("lock", "name", "--wait=0", status=CONDITION)
        self.assertEqual(waiter.stop(), 128 + signal.SIGTERM)
        self.assertEqual(holder.stop(), 9)
        self.assertEqual(self.ctl("list"), "")

    def test_sighup_is_ignored_under_nohup(self):
        holder = self.spawn("nohup", CTL, "lock", "name")
        holder.line()
        holder.send_signal(signal.SIGHUP)
        self.ctl("lock", "name", "--wait=1", status=CONDITION)

    def test_losing_the_lock_terminates_the_command_and_its_children(self):
        holder = self.spawn(CTL, "lock", "name", "--", "sh", "-c", "echo $METASTORECTL_KEY; cat; true")
        self.ctl("del", holder.line())
        self.assertEqual((holder.status(), holder.line()), (LOST, ""))

    def test_disconnected_holder_kills_a_command_that_ignores_sigterm(self):
        holder = self.spawn(CTL, "lock", "name", "--ttl=1", "--", "sh", "-c", "trap '' TERM; echo in; cat")
        holder.line()
        self.freeze(self.node)
        self.assertEqual((holder.status(), holder.line()), (LOST, ""))

    def check_held_until_the_last_process_exits(self, number, stdin):
        """The wrapper dies of the signal, while its child reports the signal and keeps running."""
        worker = (f"import signal; signal.pthread_sigmask(signal.SIG_BLOCK, [{number}, 15]); print('in'); "
                  f"print(int(signal.sigwait([{number}]))); signal.sigwait([15])")
        holder = self.enterContext(Process(
            (CTL, "lock", "name", "--", "sh", "-c", 'ulimit -c 0; "$0" -uc "$1"; true', sys.executable, worker),
            bufsize=0, stdin=stdin, stdout=subprocess.PIPE, env=self.env, cwd=self.dir))
        self.addCleanup(holder.kill)
        holder.line()
        holder.send_signal(number)
        self.assertEqual(holder.line(), str(number))
        self.ctl("lock", "name", "--wait=0", status=CONDITION)
        self.assertEqual(holder.stop(), 128 + number)
        self.assertEqual(self.ctl("list"), "")

    def test_lock_is_held_until_the_process_group_is_gone(self):
        for number in signal.SIGTERM, signal.SIGUSR1, signal.SIGALRM, signal.SIGRTMIN + 1:
            self.check_held_until_the_last_process_exits(int(number), subprocess.DEVNULL)

    def test_lock_is_held_until_the_descendants_are_gone_on_a_terminal(self):
        self.check_held_until_the_last_process_exits(int(signal.SIGUSR2), self.open_terminal()[1])

    def test_the_children_of_the_command_die_with_the_holder(self):
        holder = self.spawn(CTL, "lock", "name", "--", "sh", "-c", "cat; true")
        holder.stdin.write(b"in\n")
        holder.line()
        holder.kill()
        self.assertEqual(holder.line(), "")

    def open_terminal(self):
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        return ours, theirs

    def start_on(self, stdin, *command):
        process = self.enterContext(Process(command, bufsize=0, stdin=stdin, stdout=subprocess.PIPE, env=self.env))
        self.addCleanup(self.kill, process)
        return process

    def test_no_process_outlives_the_lock(self):
        for stdin in subprocess.DEVNULL, self.open_terminal()[1]:
            for number, fault in enumerate(("the holder is killed", "the keeper is killed", "the lock is lost")):
                with self.subTest(fault, stdin=stdin):
                    holder = self.start_on(stdin, CTL, "lock", f"name{stdin}-{number}", "--", "sh", "-c", FAMILY)
                    key, keeper = holder.line().split()
                    (holder.kill, lambda: os.kill(int(keeper), signal.SIGKILL), lambda: self.ctl("del", key))[number]()
                    self.assertEqual(holder.line(), "")
                    self.assertEqual(holder.status(), (-signal.SIGKILL, 128 + signal.SIGKILL, LOST)[number])

    def test_a_daemon_outlives_a_command_that_ends_by_itself(self):
        holder = self.spawn(CTL, "lock", "name", "--", "sh", "-c", "exec 3<&0; setsid cat <&3 &")
        self.assertEqual(holder.status(), 0)
        holder.stdin.write(b"alive\n")
        self.assertEqual(holder.line(), "alive")

    def test_a_command_reads_the_terminal_and_obeys_its_keys(self):
        ours, theirs = self.open_terminal()
        shell = self.start_on(theirs, "setsid", "--ctty", "bash", "--norc", "+o", "history", "-ic",
                              '"$0" lock name -- sh -c "echo in; exec cat"; echo $?; fg >/dev/null', CTL)
        self.assertEqual(shell.line(), "in")
        os.write(ours, b"\x1a")
        self.assertEqual(shell.line(), str(128 + signal.SIGTSTP))
        os.write(ours, b"resumed\n")
        self.assertEqual(shell.line(), "resumed")
        os.write(ours, b"\x03")
        self.assertEqual(shell.line(), "")
        until(lambda: self.ctl("list") == "", "the release of the lock")

    def test_the_holder_cannot_be_suspended_without_its_command(self):
        # The kernel ignores SIGTSTP in an orphaned process group, so give the holder a group below this process.
        holder = self.enterContext(Process((CTL, "lock", "name", "--", "sh", "-c", "echo in; exec cat"), bufsize=0,
                                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=self.env, process_group=0))
        self.addCleanup(holder.kill)
        holder.line()
        holder.send_signal(signal.SIGTSTP)
        holder.stdin.close()
        self.assertEqual(holder.status(), 0)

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
    def test_lock_interoperates_with_etcdctl(self):
        ours = self.spawn(CTL, "lock", "name")
        ours.line()
        theirs = self.spawn("etcdctl", "--endpoints", self.node.url, "lock", "name", "--",
                            "sh", "-c", '"$0" list --count; "$0" lock name --wait=0; echo $?', CTL)
        self.await_contenders(2)
        ours.stop()
        self.assertEqual((theirs.line(), theirs.line()), ("count 1", str(CONDITION)))

    @needs_etcd
    def test_election_interoperates_with_etcdctl(self):
        theirs = self.spawn("etcdctl", "--endpoints", self.node.url, "elect", "name", "theirs")
        theirs.line()
        ours = self.spawn(CTL, "elect", "name", "ours")
        self.await_contenders(2)
        self.assertEqual(self.raw("elect", "name"), "theirs")
        theirs.stop()
        observer = self.spawn("etcdctl", "--endpoints", self.node.url, "elect", "--listen", "name")
        self.assertEqual((observer.line(), observer.line()), (ours.line(), "ours"))
