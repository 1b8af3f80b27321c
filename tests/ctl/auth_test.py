"""Tests of the commands for users and roles, and of logging in."""
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import pty
import select
import shlex
import signal
import subprocess
import termios

from fixture import (CTL, FAILED, LIVENESS_DEADLINE, NODE, NOT_FOUND, STORAGES, TIMEOUT_S, USAGE, ApiCase, NodeCase,
                     Process, b64, free_ports, until)

ROOT = "--user=root:rootpw"


class Auth(NodeCase):
    def start_cluster(self, size):
        """Starts a cluster, and waits for the cluster version that users and roles require."""
        nodes = super().start_cluster(size)
        self.wait_for_cluster_version(2, nodes[0].socket)
        return nodes

    def run_lines(self, *lines):
        return "".join(self.ctl(ROOT, *shlex.split(line)) for line in lines)

    def enable(self):
        """Enables authentication, with a user alice who may use only the keys under /app/."""
        self.run_lines("user add root:rootpw", "user add alice:s3cret", "role add app",
                       "role grant-permission app readwrite /app/ --prefix", "user grant-role alice app", "auth enable")

    def prompted(self, args, *replies):
        """Runs a command on a terminal, and reacts to each prompt with a line or a signal."""
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        process = self.enterContext(Process((CTL, *args), stdin=theirs, stdout=subprocess.DEVNULL, stderr=theirs,
                                            env=self.env))
        self.addCleanup(process.kill)
        shown = b""
        for count, reply in enumerate(replies, 1):
            while shown.count(b": ") < count:
                self.assertTrue(select.select([ours], [], [], TIMEOUT_S)[0], shown)
                shown += os.read(ours, 4096)
            self.assertFalse(termios.tcgetattr(theirs)[3] & termios.ECHO)
            if isinstance(reply, str):
                os.write(ours, reply.encode() + b"\n")
            else:
                process.send_signal(reply)
        status = process.status()
        self.assertTrue(termios.tcgetattr(theirs)[3] & termios.ECHO)
        return status

    def test_ensure_reaches_the_same_state_from_every_other(self):
        ensure = ("auth", "ensure", "--socket", self.node.socket)
        for login in ([], ["--user=alice:s3cret"], ["--user=root:"]):
            self.ctl(*ensure, *login, status=USAGE)
        steps = ("role add root", "user grant-role root root", "auth enable")
        for lines in ((), *((f"user add {root}", *steps[:count]) for root in ("root:rootpw", "root:other")
                            for count in range(len(steps) + 1)), ("user add root --no-password",)):
            with self.subTest(lines):
                self.run_lines(*lines)
                self.ctl(*ensure, ROOT)
                status = self.json(ROOT, "auth", "status")
                self.assertTrue(status[0]["enabled"])
                self.assertEqual(self.ctl(*ensure, ROOT), "")
                self.assertEqual(self.json(ROOT, "auth", "status"), status)
                self.run_lines("auth disable", "user delete root", "role delete root")

    def prepare(self, directory):
        with open(f"{self.dir}/password", "w") as file:
            file.write("rootpw\n")
        self.ensure = ("auth", "ensure", "--user=root", f"--password-file={self.dir}/password")
        for _ in range(2):
            self.ctl(*self.ensure, f"--node-dir={directory}")

    def start_prepared(self):
        """Starts a node that listens on all addresses, after `auth ensure --node-dir`."""
        self.prepare("prepared")
        port, peer_port = free_ports(2)
        self.env.update(METASTORE_ENDPOINTS=f"unix://{self.dir}/client.sock")
        node = self.start_server(*self.node_command(
            "--node-dir=prepared", f"--cluster=http://127.0.0.1:{peer_port}",
            f"--listen-client-urls=http://0.0.0.0:{port},{self.env['METASTORE_ENDPOINTS']}"))
        node.url, node.socket = f"127.0.0.1:{port}", "prepared/admin.sock"
        self.wait_for_cluster_version(2, node.socket)
        return node

    def send_anonymous_put(self, node):
        connection = http.client.HTTPConnection(node.url, timeout=TIMEOUT_S)
        self.addCleanup(connection.close)
        connection.request("PUT", "/early", "x")
        return connection

    def test_a_prepared_node_serves_no_other_machine_until_authentication_is_enabled(self):
        node = self.start_prepared()
        for state in "new", "disabled again":
            with self.subTest(state):
                early = self.send_anonymous_put(node)
                old = self.worker(node, "apid")
                os.kill(old, signal.SIGKILL)
                until(lambda: self.worker(node, "apid") != old)
                self.ctl(*self.ensure, "--socket", node.socket)
                self.assertEqual(early.getresponse().status, 401)
                self.ctl(ROOT, "get", "/early", status=NOT_FOUND)
                os.rename(f"{self.dir}/password", f"{self.dir}/withdrawn")
                node = self.restart(node)
                self.run_lines("auth disable")
                os.rename(f"{self.dir}/withdrawn", f"{self.dir}/password")
                node = self.restart(node)
        self.assertNotIn(b"without authentication", os.pread(node.log.fileno(), 1 << 20, 0))

    def test_a_node_waits_in_every_layout_and_after_a_restore(self):
        self.ctl("backup", "open.backup")
        port, peer_port = free_ports(2)
        peer, local = f"http://127.0.0.1:{peer_port}", f"unix://{self.dir}/client.sock"
        numbered, named = [f"--cluster={peer}"], ["--name=one", f"--initial-cluster=one={peer}"]
        self.env.update(METASTORE_ENDPOINTS=local, METASTORE_MEMORY_DIR=self.dir,
                        METASTORE_LIVENESS_DEADLINE=LIVENESS_DEADLINE)
        native = self.node_command()
        etcd = (NODE, "etcd", f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                f"--advertise-client-urls=http://127.0.0.1:{port}")
        # The options of a restore, and the node's command line. {} stands for the prepared directory.
        layouts = [(["--node-dir={}", *numbered], [*native, "--node-dir={}", *numbered]),
                   (["--data-dir={}", *numbered], [*native, "--data-dir={}", *numbered]),
                   (["--node-dir={}/1", *named], [*native, "--node-dir={}/1", *named]),
                   (["--data-dir={}", *named], [*etcd, "--data-dir={}", *named]),
                   (["--data-dir={}", *named], [*native, "--node-dir={}/member", *named])]
        cases = itertools.product(layouts, ("prepare", "prepare restore", "restore prepare"))
        for number, (layout, steps) in enumerate(cases):
            with self.subTest(layout, steps=steps), contextlib.ExitStack() as stack:
                directory = f"case-{number}"
                restore, command = ([word.replace("{}", directory) for word in words] for words in layout)
                for step in steps.split():
                    if step == "prepare":
                        self.prepare(directory)
                    else:
                        self.ctl("restore", "open.backup", *restore)
                node = self.start_server(*command, f"--listen-client-urls=http://0.0.0.0:{port},{local}")
                stack.callback(self.kill, node)
                node.url = f"127.0.0.1:{port}"
                self.wait_for_cluster_version(2, *pathlib.Path(self.dir, directory).rglob("admin.sock"))
                early = self.send_anonymous_put(node)
                self.ctl(*self.ensure)
                self.assertEqual(early.getresponse().status, 401)

    def test_a_directory_of_etcd_must_be_converted_before_it_is_prepared(self):
        self.prepare("prepared")
        log = "wal/0000000000000000-0000000000000000.wal"
        for number, name in enumerate(("member/snap/db", f"member/{log}", log)):
            with self.subTest(name):
                file = pathlib.Path(self.dir, f"etcd-{number}", name)
                file.parent.mkdir(parents=True)
                file.touch()
                self.ctl(*self.ensure, f"--node-dir=etcd-{number}", status=FAILED)
                self.assertIn("convert it first", self.stderr)
                self.assertEqual(os.listdir(f"{self.dir}/etcd-{number}"), [name.partition("/")[0]])

    def test_ensure_replaces_an_old_password_before_it_enables_authentication(self):
        self.run_lines("user add root:old")
        self.ctl("auth", "ensure", ROOT, "--socket=missing")  # Afterwards, only the admin socket could do it.
        self.ctl("--user=root:old", "user", "list", status=FAILED)

    def test_a_prepared_node_does_not_lock_its_clients_out(self):
        node = self.start_prepared()
        self.ctl(*self.ensure, "--socket", node.socket)
        node = self.restart(node)
        self.assertEqual(self.send_anonymous_put(node).getresponse().status, 401)
        self.ctl(ROOT, "auth", "disable", status=FAILED)
        self.assertIn("delete the link root-password", self.stderr)
        self.assertEqual(self.send_anonymous_put(node).getresponse().status, 401)
        os.remove(f"{self.dir}/password")
        node = self.restart(node)
        self.run_lines("auth disable")
        node = self.restart(node)
        self.assertEqual(self.send_anonymous_put(node).getresponse().status, 204)
        self.assertEqual(node.stop(), 0)
        self.assertNotIn("root-password", self.ctl("check", "prepared"))

    def test_a_node_is_prepared_only_with_a_lasting_password_file(self):
        with open(f"{self.dir}/password", "w") as file:
            file.write("rootpw\n")
        for login in [ROOT], *(["--user=root", f"--password-file={path}"] for path in ("password", "-", "/missing")):
            self.ctl("auth", "ensure", "--node-dir=prepared", *login, stdin="rootpw\n", status=USAGE)
            self.assertFalse(os.path.exists(f"{self.dir}/prepared"))

    def test_ensure_succeeds_during_an_alarm(self):
        """Otherwise a restarted pod would stay out of the Service through which the alarm is cleared."""
        self.enable()
        for alarm in ("NOSPACE", "CORRUPT"):
            self.execute("curl", "-fsS", "--noproxy", "*", "-u", "root:rootpw", f"{self.node.url}/v3/maintenance/alarm",
                         "-d", json.dumps({"action": "ACTIVATE", "memberID": 1, "alarm": alarm}))
            self.ctl("auth", "ensure", ROOT)

    def test_users_and_roles_are_managed_as_with_etcdctl(self):
        self.ctl("auth", "enable", status=FAILED)
        self.assertIn("user add root", self.stderr)
        self.assertEqual(self.raw("auth", "status"), "false")
        self.assertEqual(self.ctl("user", "add", "root", stdin="rootpw\n"), "User root created\n")
        self.assertEqual(self.run_lines(
            "user add bot --no-password", "role add app", "role grant-permission app readwrite /app/ --prefix",
            "role grant-permission app READ a c", "role grant-permission app write --from-key x",
            "role grant-permission app read k", "user grant-role bot app", "auth enable", "user get root",
            "user get bot --detail", "user list", "role list",
        ).split("\n"), [
            "User bot created", "Role app created", *["Role app updated"] * 4, "Role app is granted to user bot",
            "Authentication Enabled", "User: root", "Roles: root", "User: bot", "", "Role app",
            "KV Read:", "\t[/app/, /app0) (prefix /app/)", "\t[a, c)", "\tk",
            "KV Write:", "\t[/app/, /app0) (prefix /app/)", "\t[x, <open ended>", "bot", "root", "app", "root", "",
        ])
        self.assertTrue(self.json(ROOT, "auth", "status")[0]["enabled"])
        self.assertEqual(self.run_lines(
            "role revoke-permission app k", "role revoke-permission app /app/ --prefix",
            "role revoke-permission app x --from-key",
        ).split("\n"), [
            "Permission of key k is revoked from role app", "Permission of range [/app/, /app0) is revoked from role app",
            "Permission of range [x, <open ended> is revoked from role app", "",
        ])
        self.run_lines("role grant-permission app write '' --prefix")
        self.assertEqual(self.json(ROOT, "user", "get", "bot", "--detail"), [
            {"user": "bot", "roles": ["app"]},
            {"role": "app", "permissions": [{"type": "write", "key_base64": "AA==", "range_end_base64": "AA=="},
                                            {"type": "read", "key": "a", "range_end": "c"}]},
        ])
        self.ctl(ROOT, "role", "add", "app", status=FAILED)
        self.ctl(ROOT, "user", "get", "nobody", status=NOT_FOUND)
        self.assertEqual(self.run_lines("user revoke-role bot app", "role delete app", "user delete bot", "auth disable"),
                         "Role app is revoked from user bot\nRole app deleted\nUser bot deleted\nAuthentication Disabled\n")
        self.assertEqual(self.json("user", "list"), [{"user": "root"}])

    def test_password_comes_from_an_option_a_variable_a_file_or_a_prompt(self):
        self.enable()
        with open(f"{self.dir}/password", "w") as file:
            file.write("s3cret\r\nignored\n")
        self.ctl("put", "/app/k", "--user=alice", "--password-file=-", stdin="s3cret\nvalue")
        self.assertEqual(self.raw("get", "/app/k", "--user=alice", "--password=s3cret"), "value")
        self.ctl("get", "/app/k", METASTORE_CLIENT_USER="alice", METASTORE_CLIENT_PASSWORD_FILE="password")
        self.ctl("get", "/app/k", "--user=alice", "--password-file=password", METASTORE_CLIENT_PASSWORD="wrong")
        for args, expected in {"": "--user", "--user=alice:s3cret": "permission denied",
                               "--user=nobody:x": "authentication failed"}.items():
            self.ctl("put", "/other", "v", *args.split(), status=FAILED)
            self.assertIn(expected, self.stderr)

        self.assertEqual(self.prompted(["user", "passwd", "alice", "--user=root"], "rootpw", "new", "new"), 0)
        self.assertEqual(self.prompted(["user", "passwd", "alice", ROOT], "one", "other"), FAILED)
        self.assertEqual(self.prompted(["get", "/app/k", "--user=alice"], signal.SIGTERM), -signal.SIGTERM)
        self.ctl("get", "/app/k", "--user=alice:new")
        self.execute("setsid", "-w", CTL, "put", "/app/k", "--user=alice", stdin="new\n", status=USAGE)
        self.assertIn("--password-file", self.stderr)

    def test_long_commands_hide_the_password_and_survive_the_end_of_their_token(self):
        self.enable()
        watch = self.spawn(CTL, "watch", "/app/k", "--since=1", "-oraw", "--user", "alice:s3cret")
        holder = self.spawn(CTL, "lock", "/app/lock", "--user=alice", "--password=s3cret", "--",
                            "sh", "-c", "echo $(env | grep -c -e 's3cre[t]' -e _PASSWORD); read line",
                            METASTORE_CLIENT_PASSWORD="s3cret", METASTORE_FROM_USER="alice:s3cret")
        self.assertEqual(holder.line(), "0")
        self.run_lines("put /app/k 1")
        self.assertEqual(watch.line(), "1")
        for process in (watch, holder):
            with open(f"/proc/{process.pid}/cmdline") as file:
                self.assertNotIn("s3cret", file.read())

        self.run_lines("user passwd alice --new-user-password=s3cret", "put /app/k 2")
        self.assertEqual(watch.line(), "2")
        holder.stdin.write(b"\n")
        self.assertEqual(holder.status(), 0)
        self.assertEqual(self.raw(ROOT, "list"), "/app/k")
        self.run_lines("user revoke-role alice app")
        self.assertEqual(watch.status(), FAILED)

    def test_source_and_target_of_an_import_have_their_own_credentials(self):
        self.enable()
        self.run_lines("put /app/k v", "user grant-role alice root")
        self.start_cluster(1)
        self.run_lines("user add root:rootpw", "auth enable")
        args = ("import", "--from", self.node.url, "--once", "--user=root", "--password-file=-")
        self.ctl(*args, stdin="rootpw\n", status=FAILED)
        self.assertIn("--from-user", self.stderr)
        self.ctl(*args, "--from-user=alice", "--from-password-file=-", stdin="rootpw\ns3cret\n")
        self.assertEqual(self.raw(ROOT, "get", "/app/k"), "v")


class LeaseListing(ApiCase):
    def test_a_user_must_be_able_to_read_the_keys_of_all_leases(self):
        """The keys are checked in pages of 2048 leases or 64 KiB. The forbidden key is at each kind of boundary."""
        for storage in STORAGES:
            self.node, = self.start_cluster(1, *storage)
            self.execute("curl", "-fsS", "--noproxy", "*", "-Z", "-K-", stdin="next\n".join(
                f"url={self.node.url}/v3/lease/grant\nnoproxy=*\ndata={json.dumps(json.dumps({'ID': lease, 'TTL': 600}))}\n"
                for lease in range(1, 2051)))
            self.call("kv/txn", success=[{"request_put": {"key": b64(f"/app/{number:04000}"), "lease": 2049}}
                                         for number in range(40)])
            self.enable()
            for command in ("user add alice:s3cret", "role add app", "user grant-role alice app",
                            "role grant-permission app read /app/ --prefix"):
                self.ctl("--user=root:root-secret", *command.split())
            for lease in 1, 2047, 2048, 2049, 2050:
                self.call("kv/put", "root:root-secret", key=b64("/secret"), lease=lease)
                self.assertEqual(self.call("lease/leases", "alice:s3cret", 403)["message"],
                                 "etcdserver: permission denied")
            self.assertEqual(len(self.call("lease/leases", "root:root-secret")["leases"]), 2050)
            self.call("kv/put", "root:root-secret", key=b64("/secret"))
            self.assertEqual(len(self.call("lease/leases", "alice:s3cret")["leases"]), 2050)
