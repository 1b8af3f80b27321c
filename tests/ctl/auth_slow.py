"""Failures of `auth ensure --node-dir`. `make test-slow` runs these tests, because they need strace."""
import collections
import os
import pathlib
import re
import signal

from fixture import CTL, FAILED, Case, free_ports, requires_strace

# Some architectures have only the variants that end in "at".
CHANGES = "/^(mkdir|unlink|symlink|rename|fsync)"


@requires_strace
class PasswordLink(Case):
    def prepare(self, password_file, *injection, status=0):
        """Runs the command, and returns the system calls with which it changed or synced something."""
        path = pathlib.Path(self.dir, password_file)
        path.write_text("rootpw\n")
        self.execute("strace", "-y", "-o", "trace", "-e", f"trace={CHANGES}", *injection, CTL, "auth", "ensure",
                     "--user=root", f"--password-file={path}", "--node-dir=node", status=status)
        return re.findall(r"^(\w+)\((.*)\) +=", pathlib.Path(self.dir, "trace").read_text(), re.MULTILINE)

    def target(self):
        return os.path.basename(os.readlink(f"{self.dir}/node/root-password"))

    def test_success_means_that_the_link_and_its_directory_are_synced(self):
        last = [(name, re.sub(r"^\d+", "", arguments)) for name, arguments in self.prepare("old")[-2:]]
        parent = os.path.realpath(self.dir)
        self.assertCountEqual(last, [("fsync", f"<{parent}/node>"), ("fsync", f"<{parent}>")])

    def test_no_failure_or_kill_loses_the_link(self):
        counts = collections.Counter(name for name, _ in self.prepare("old"))
        steps = [f"{name}:when={number + 1}" for name, count in counts.items() for number in range(count)]
        self.assertTrue(steps)
        for step in steps:
            for fault, status in ("error=EIO", FAILED), ("signal=KILL", -signal.SIGKILL):
                with self.subTest(step=step, fault=fault):
                    self.prepare("old")
                    self.prepare("new", "-e", f"inject={step}:{fault}", status=status)
                    self.assertIn(self.target(), ("old", "new"))
                    self.prepare("new")
                    self.assertEqual(self.target(), "new")
                    self.assertEqual(os.listdir(f"{self.dir}/node"), ["root-password"])

    def test_a_node_does_not_start_if_it_cannot_look_up_the_link(self):
        """Otherwise it would have to guess, and either serve everyone or keep a healthy cluster's clients waiting."""
        link = f"{os.path.realpath(self.dir)}/node/root-password"
        port, peer_port = free_ports(2)
        node = self.node_command("--node-dir=node", f"--port={port}", f"--cluster=http://127.0.0.1:{peer_port}")
        self.execute("strace", "-D", "-o", "trace", "-P", link, "-e", "inject=%%stat:error=EIO:when=1", *node, status=FAILED)
        self.assertIn(f"cannot look up {link}", self.stderr)
