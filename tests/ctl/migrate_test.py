"""Tests of what a live migration preserves: revisions, locks, leases, users and large values."""
import os
import signal

from fixture import COMPACTED, CONDITION, CTL, FAILED, NOT_FOUND, NodeCase, free_ports, needs_etcd, suspend, until


class Migration(NodeCase):
    def start_cluster(self, size, *options):
        """Also waits for the cluster version that imports and users require."""
        nodes = super().start_cluster(size, *options)
        self.wait_for_cluster_version(3, *(node.socket for node in nodes))
        return nodes

    def follow(self, *args):
        """Starts an import, and waits until it has caught up."""
        migration = self.spawn(CTL, "import", "--from", *args)
        self.assertTrue(any(line.startswith("state following") for line in iter(migration.line, "")))
        return migration

    def test_revisions_never_go_backward_even_if_the_import_is_killed(self):
        source = ("-e", self.node.url)
        for key, value in [("/lock/z", "holder"), ("/lock/a", "waiter"), ("/same", "1"), ("/same", "2")]:
            self.ctl("put", key, value)
        self.start_cluster(1)
        self.kill(self.follow(self.node.url))
        self.ctl("put", "/early", "", status=FAILED)
        self.ctl(*source, "put", "/lock/z", "changed")
        self.ctl("import", "--from", self.node.url, "--once")
        self.assertEqual(self.json("list"), self.json(*source, "list"))

        last = int(self.raw(*source, "put", "/unseen", ""))
        self.ctl("watch", "/", f"--since={last + 1}", status=COMPACTED)
        self.assertGreater(int(self.raw("lock", "/other", "--", "printenv", "METASTORECTL_REVISION")), last)
        self.ctl("import", "--from", self.node.url, "--once", status=CONDITION)
        self.assertIn("has been promoted", self.stderr)

    def test_leases_are_held_until_the_import_ends(self):
        source = ("-e", self.node.url)
        unused, revoked = (self.raw("lease", "grant", "600") for _ in range(2))
        self.ctl("put", "/revoked", "", "--lease", revoked)
        self.start_cluster(1)
        migration = self.follow(self.node.url)
        held = self.json("lease", "show", unused)[0]
        self.assertEqual(held["ttl"], 600)
        self.assertEqual(held["remaining"], 600)

        self.ctl(*source, "lease", "revoke", revoked)
        late = self.raw(*source, "lease", "grant", "700")
        until(lambda: sorted(lease["lease"] for lease in self.json("lease", "list")) == sorted([unused, late]))
        self.assertEqual(migration.stop(), 0)
        self.assertLessEqual(self.json("lease", "show", unused)[0]["remaining"], 600)
        self.ctl("get", "/revoked", status=NOT_FOUND)

    def test_the_largest_value_is_copied_and_a_larger_one_is_named(self):
        source, = self.start_cluster(1, "--max-request-bytes=64K")
        for key in "ab":
            self.ctl("put", key, stdin="v" * 16 * 1024)
        self.ctl("put", "c/large", stdin="v" * 20_000)
        self.start_cluster(1, "--max-request-bytes=16K")
        self.ctl("import", "--from", source.url, "--once", status=FAILED)
        self.assertRegex(self.stderr, "c/large.*--max-request-bytes")
        self.assertEqual(self.json("status")[0]["node"]["revision"], 1)

    def test_clusters_with_the_same_id_are_told_apart_and_a_stall_is_shown(self):
        peer, *ports = free_ports(3)
        nodes = [self.start_node(port, f"{port}/1", f"--cluster=http://127.0.0.1:{peer}", f"--data-dir={port}",
                                 "--liveness-deadline=10m") for port in ports]
        source, target = (node.url for node in nodes)
        self.ctl("-e", source, "put", "k", "v")
        apid = self.worker(nodes[0], "apid")
        suspend(apid)
        try:
            migration = self.spawn("sh", "-c", 'exec "$@" 2>&1', "sh", CTL, "import", "--from", source, "--once",
                                   "--interval=1", "-e", target)
            self.assertEqual(migration.line(), "state connecting")
        finally:
            os.kill(apid, signal.SIGCONT)
        self.assertEqual(migration.status(), 0)
        self.assertEqual(self.raw("-e", target, "get", "k"), "v")

    def change(self, options, *lines):
        for line in lines:
            self.ctl(*options, *line.split())

    @needs_etcd
    def test_resumed_import_deletes_users_and_roles_that_the_source_no_longer_has(self):
        etcd = self.start_etcd()
        source = ("-e", etcd, "--user=root:r")
        self.change(source[:2], "put k v", "user add root:r", "role add root", "user grant-role root root",
                    "user add gone:pw", "user grant-role gone root", "user add alice:pw", "user add bot:pw",
                    "role add old", "role add app",
                    "role grant-permission app read k", "user grant-role alice root", "auth enable")
        migration = self.follow(etcd, "--from-user=root:r")
        self.change(source, "user delete gone", "role delete old", "user revoke-role alice root",
                    "user grant-role alice app", "role revoke-permission app k", "user delete bot",
                    "user add bot --no-password")
        migration.kill()
        migration.status()

        migration = self.follow(etcd, "--from-user=root:r")
        self.ctl("--user=root:r", "user", "add", "intruder:pw", status=FAILED)
        self.assertEqual(migration.stop(), 0)
        for query in ("user list", "role list", "user get alice", "role get app"):
            self.assertEqual(self.ctl("--user=root:r", *query.split()), self.ctl(*source, *query.split()))
        for user in ("gone:pw", "bot:pw", "bot:"):
            self.ctl(f"--user={user}", "get", "k", status=FAILED)
            self.assertIn("authentication failed", self.stderr)

    def test_a_copy_reports_the_users_that_it_keeps(self):
        run = ("mirror", "--from", self.node.url, "--once", "--user=admin:pw")
        source = ("-e", self.node.url)
        self.start_cluster(1)
        self.change((), "user add root:old", "user add admin:pw", "user grant-role admin root", "user add gone:pw",
                    "user grant-role gone root", "auth enable")
        self.ctl(*run, status=CONDITION)
        self.assertIn('already has the user "gone"', self.stderr)
        self.ctl("--user=admin:pw", "mirror", "demote", "--from", self.node.url)
        self.ctl(*run)
        self.assertIn("not copied: user delete -- admin", self.stderr)
        self.assertIn("stays enabled", self.stderr)
        self.assertEqual(self.raw("--user=root:old", "user", "list").split(), ["admin", "root"])

        self.change(source, "user add root:new", "user add admin:other", "role add app", "user grant-role admin app")
        self.ctl(*run)
        self.assertRegex(self.stderr, "(?s)not copied: user revoke-role -- admin root.*not copied: user passwd -- admin")
        self.assertEqual(self.json("--user=root:new", "user", "get", "admin")[0]["roles"], ["app", "root"])

    @needs_etcd
    def test_users_come_from_an_etcd_with_certificates_and_without_a_gateway(self):
        self.execute("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                     "-subj", "/CN=root", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key", "-out", "cert")
        etcd = self.start_etcd("--cert-file=cert", "--key-file=key", "--trusted-ca-file=cert", "--client-cert-auth",
                               "--enable-grpc-gateway=false", scheme="https")

        def change(*lines):
            for line in lines:
                self.execute("etcdctl", "--endpoints", etcd, "--cacert=cert", "--cert=cert", "--key=key", *line.split())

        change("put /app/k v", "user add root:rootpw", "user add alice:old", "user add gone:pw", "role add app",
               "role grant-permission app read /app/ --prefix", "user grant-role alice app", "auth enable")
        migration = self.follow(etcd, "--from-cacert=cert", "--from-cert=cert", "--from-key=key", "--user=root:rootpw")
        self.assertEqual(self.raw("--user=root:rootpw", "user", "list").split(), ["alice", "gone", "root"])
        change("user delete gone")
        self.execute("etcdctl", "--endpoints", etcd, "--cacert=cert", "--cert=cert", "--key=key", "user", "passwd",
                     "alice", "--interactive=false", stdin="new\n")
        self.assertEqual(migration.stop(), 0)

        self.assertEqual(self.raw("--user=alice:new", "get", "/app/k"), "v")
        self.assertEqual(self.raw("--user=root:rootpw", "user", "list").split(), ["alice", "root"])
        for denied in ("get /app/k", "--user=alice:old get /app/k", "--user=alice:new put /app/k w"):
            self.ctl(*denied.split(), status=FAILED)
