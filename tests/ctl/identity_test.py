"""A command checks whom it has reached before it changes anything or sends a password."""
import pathlib
import re
import types

from fixture import CTL, FAILED, NOT_FOUND, UNAVAILABLE, USAGE, free_ports, needs_etcd, until
from proxy import proxy
from takeover_fixture import TakeoverCase
from takeover_trust_test import Relay

ROOT = "--user=root:rootpw"
TOP, LOGIN = "/metastorepb.Admin/Top", "/etcdserverpb.Auth/Authenticate"


class IdentityCase(TakeoverCase):
    def protect(self, node, password="rootpw"):
        self.wait_for_cluster_version(3, node.socket)
        self.ctl("-e", node.url, "auth", "ensure", f"--user=root:{password}")

    def assert_password(self, node, right, wrong):
        self.ctl("-e", node.url, f"--user=root:{right}", "user", "list")
        self.ctl("-e", node.url, f"--user=root:{wrong}", "user", "list", status=FAILED)

    def record(self, method, node):
        """Returns the address of a proxy for the node, and a list that grows with each call of the method."""
        calls = []
        return self.enterContext(proxy(node, True, None, method, None, lambda: calls.append(method))), calls


class Endpoints(IdentityCase):
    def test_top_gives_the_password_only_to_the_member_that_advertises_the_address(self):
        behind = types.SimpleNamespace()
        url, calls = self.record(TOP, behind)
        other, = self.start_cluster(1)
        self.protect(other)
        one, two, three = self.start_cluster(3, each=[[], [], [f"--advertise=http://{url}"]])
        self.protect(one)

        def errors():
            return [member.get("error") for member in self.json("top", "-e", one.url, ROOT)[0]["members"]]

        behind.url = three.url
        until(lambda: errors() == [None] * 3)
        self.kill(three)
        calls.clear()
        # A relay to a live member has the right cluster ID, and even a valid proof, but for another member.
        for behind.url, reason in (other.url, "belongs to cluster"), (two.url, "cannot prove"):
            *counted, error = errors()
            self.assertEqual(counted, [None, None])
            self.assertIn(reason, error)
        self.assertEqual(calls, [])

    def test_a_watch_skips_another_cluster_and_gives_it_no_password(self):
        other, = self.start_cluster(1)
        self.protect(other)
        url, calls = self.record(LOGIN, other)
        nodes = self.start_cluster(3)
        self.protect(nodes[0])
        self.ctl(ROOT, "put", "/k", "first")
        watch = self.spawn(CTL, ROOT, "-e", f"{nodes[0].url},{url},{nodes[1].url}", "-oraw", "watch", "/k", "--since=1")
        self.assertEqual(watch.line(), "first")
        self.kill(nodes[0])
        until(lambda: self.local_status(nodes[1])["node"]["leader"] in (2, 3))
        self.ctl(ROOT, "put", "/k", "second")
        self.assertEqual((watch.line(), calls), ("second", []))

    def test_a_cluster_with_the_same_id_is_another_cluster(self):
        other = self.start_two_clusters()
        both = f"{self.node.url},{other.url}"
        self.ctl("events", "-e", both)
        self.assertIn("another cluster that also has the ID", self.stderr)
        self.ctl("mirror", "demote", "-e", both, status=USAGE)
        self.ctl("put", "/k", "ours")
        for _ in range(2):
            self.ctl("-e", other.url, "put", "/k", "theirs")
        watch = self.spawn(CTL, "-e", both, "--timeout=3", "-oraw", "watch", "/k", "--since=1")
        self.assertEqual(watch.line(), "ours")
        self.kill(self.node)
        self.assertEqual((watch.line(), watch.status()), ("", UNAVAILABLE))

    def test_a_watch_keeps_to_a_cluster_that_has_reused_a_member_id(self):
        one, two, three = self.start_cluster(3)
        self.ctl("put", "/k", "first")
        self.wait_for_cluster_version(3, one.socket)
        watch = self.spawn(CTL, "-e", f"{one.url},{two.url}", "--timeout=10", "-oraw", "watch", "/k", "--since=1")
        self.assertEqual(watch.line(), "first")
        peer, = (arg.rpartition(",")[2] for arg in three.args if arg.startswith("--cluster="))
        self.ctl("-S", one.socket, "member", "remove", "3")
        self.kill(three)
        self.ctl("-S", one.socket, "member", "add", "3", peer)
        three = self.restart(three, "--join", "--node-dir=new")
        self.ctl("-e", three.url, "put", "/k", "second")
        self.assertEqual(watch.line(), "second")
        self.kill(one)
        self.ctl("-e", three.url, "get", "/k")
        self.ctl("-e", three.url, "put", "/k", "third")
        self.assertEqual(watch.line(), "third")

    def test_a_lock_and_a_lease_follow_only_a_restore_that_happens_while_they_are_kept(self):
        earlier, = self.start_cluster(1)
        self.protect(earlier)
        earlier = self.restart(earlier, "--force-new-cluster")
        self.ctl(ROOT, "user", "list")
        url, calls = self.record(LOGIN, earlier)
        node, = self.start_cluster(1)
        self.protect(node)
        command = CTL, ROOT, "-e", f"{node.url},{url}"
        lease = self.json(ROOT, "lease", "grant", "20")[0]["lease"]
        keeper = self.spawn(*command, "lease", "keep-alive", lease)
        holder = self.spawn(*command, "lock", "name", "--ttl=20", "--", "sh", "-c", "echo held; sleep 9")
        self.assertEqual((holder.line(), lease in keeper.line()), ("held", True))
        self.restart(node, "--force-new-cluster")
        self.assertEqual((holder.status(), keeper.poll(), calls), (0, None, []))
        self.ctl(ROOT, "lease", "show", lease)

    def test_a_write_does_not_move_to_another_cluster(self):
        other, = self.start_cluster(1)
        one, two = self.start_cluster(2)
        self.kill(two)
        self.ctl("-e", f"{one.url},{other.url}", "--timeout=3", "put", "/k", "v", status=UNAVAILABLE)
        self.ctl("-e", other.url, "get", "/k", status=NOT_FOUND)

    @needs_etcd
    def test_a_watch_follows_a_takeover(self):
        self.start_beside_etcd()
        self.at_source("put", "/k", "before")
        watch = self.spawn(CTL, "-e", f"{self.source.url},{self.node.url}", "-oraw", "watch", "/k", "--since=1")
        self.assertEqual(watch.line(), "before")
        self.take_over(*self.stop_command())
        self.ctl("put", "/k", "after")
        self.assertEqual(watch.line(), "after")


class Ensure(IdentityCase):
    def ensure(self, password, node, socket, **options):
        return self.ctl("auth", "ensure", f"--user=root:{password}", "-e", node.url, "-S", socket, **options)

    def test_only_the_cluster_at_the_endpoints_is_changed(self):
        same_id = self.start_two_clusters()
        other_id, = self.start_cluster(1)
        self.protect(self.node)
        for other in same_id, other_id:
            self.protect(other, "old")
            self.ensure("new", other, self.node.socket, status=FAILED)
            self.assertIn("belongs to another cluster", self.stderr)
            self.assert_password(self.node, "rootpw", "new")
            self.assert_password(other, "old", "new")

    def test_reset_root_spares_the_default_node_if_the_environment_names_another_cluster(self):
        other, = self.start_cluster(1)
        port, peer_port = free_ports(2)
        local = self.start_node(port, "data/1", f"--cluster=http://127.0.0.1:{peer_port}")
        self.protect(local)
        self.ctl("auth", "reset-root", stdin="new\n", status=FAILED, METASTORE_ENDPOINTS=other.url)
        self.assertIn("belongs to another cluster", self.stderr)
        self.assert_password(local, "rootpw", "new")
        for password, endpoint in ("new", local.url), ("rootpw", f"127.0.0.1:{free_ports(1)[0]}"):
            self.ctl("auth", "reset-root", stdin=password + "\n", METASTORE_ENDPOINTS=endpoint)
            self.assert_password(local, password, "wrong")

    def test_the_socket_may_be_of_another_member_and_the_endpoint_a_proxy(self):
        one, two = self.start_cluster(2)
        self.protect(one)
        self.ensure("new", types.SimpleNamespace(url=self.record(LOGIN, one)[0]), two.socket)
        self.assert_password(one, "new", "rootpw")

    def test_a_changed_password_lasts_until_a_new_one_is_ensured(self):
        nodes = self.start_cluster(2)
        self.protect(nodes[0])
        self.ctl(ROOT, "user", "passwd", "root", stdin="changed\n")
        nodes[0] = self.restart(nodes[0])
        self.ctl("--user=root:changed", "-e", nodes[0].url, "user", "list")
        for node in nodes:
            self.assertIn("is kept", self.ensure("rootpw", node, node.socket))
            self.assert_password(node, "changed", "rootpw")
        for new, old in ("new", "changed"), ("rootpw", "new"):
            self.ensure(new, nodes[1], nodes[1].socket)
            self.assert_password(nodes[0], new, old)

    def test_a_restored_node_waits_until_the_password_of_the_backup_is_replaced(self):
        self.node, = self.start_cluster(1)
        self.protect(self.node, "old")
        self.admin("backup", "old.backup")
        port, peer_port = free_ports(2)
        options = "--node-dir=restored", f"--cluster=http://127.0.0.1:{peer_port}"
        password, local = pathlib.Path(self.dir, "password"), f"unix://{self.dir}/client.sock"
        password.write_text("rootpw\n")
        ensure = "auth", "ensure", "--user=root", f"--password-file={password}"
        self.ctl("restore", "old.backup", *options)
        self.ctl(*ensure, options[0])
        self.node = self.start_server(*self.node_command(*options, f"--listen-client-urls=http://0.0.0.0:{port},{local}"))
        self.node.url = f"127.0.0.1:{port}"
        self.ctl("-e", local, "--user=root:old", "user", "list")
        self.ctl("-e", self.node.url, "--user=root:old", "--timeout=2", "user", "list", status=UNAVAILABLE)
        self.ctl(*ensure, "-e", local, "-S", "restored")
        self.assert_password(self.node, "rootpw", "old")


@needs_etcd
class Takeover(IdentityCase):
    def test_authentication_stays_enabled_in_the_target(self):
        self.start_beside_etcd()
        self.at_source("put", "/secret", "v")
        self.protect(self.node)
        for options in ["--dry-run"], self.stop_command():
            self.assert_fails("blocker: authentication is disabled in the source", ROOT, *options)
        self.assertEqual(self.take_over(ROOT, "--force", *self.stop_command()), "promoted")
        self.ctl("get", "/secret", status=FAILED)
        self.assertEqual(self.raw(ROOT, "get", "/secret"), "v")

    def test_only_a_running_member_of_etcd_gets_the_password_at_its_advertised_address(self):
        *_, last = self.start_three_members()
        self.change_source("user add root:rootpw", "auth enable")
        self.assertEqual(self.take_over("--from-user=root:rootpw", "--dry-run"), "ready")
        self.kill(last)
        until(lambda: re.search(r"active_peers.* 0\n", self.execute("curl", "-fsS", "--noproxy", "*",
                                                                  f"{self.source.url}/metrics")))
        behind = types.SimpleNamespace(url=self.source.url.removeprefix("http://"))
        url, calls = self.record("/etcdserverpb.Maintenance/Status", behind)
        with Relay(int(last.url.rpartition(":")[2]), url):
            self.assert_fails("blocker: cannot read etcd's member", "--from-user=root:rootpw", "--dry-run")
        self.assertEqual(calls, [])
