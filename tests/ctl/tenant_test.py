"""Tests of tenants: their definition, quotas, leases, history and reports."""
import base64
import json
import threading
import time

from fixture import STORAGES, b64, until
from tenant_fixture import KEY_OVERHEAD_BYTES, ROOT, TenantCase, below, login

BLUE, GREEN = login("blue"), login("green")
NO_SPACE = "etcdserver: mvcc: database space exceeded"


class Definition(TenantCase):
    def test_bad_input_changes_nothing(self):
        self.start()
        self.add("blue")
        self.put(ROOT, "/big/key", "x" * 2000)
        self.root("role", "add", "wide")
        self.root("role", "grant-permission", "wide", "write", "/elsewhere")
        before = self.call("auth/status", ROOT)["authRevision"]
        for command, text in [
            ("tenant add green --prefix /blue/sub/", "overlaps"),
            ("tenant add green --prefix /bl", "overlaps"),
            ("tenant add green --tenant-user blue", "cannot have another role"),
            ("user grant-role blue wide", "cannot have another role"),
            ("tenant add big --quota 1000", "below what the tenant already uses"),
            ("tenant add wide", "outside its prefix"),
            ("role grant-permission blue readwrite /blue/ --from-key", "outside its prefix"),
            ("tenant add root", "invalid tenant"),
            ("tenant add green --prefix compact", "invalid tenant"),
            (f"tenant add green --prefix /{'x' * 300}", "invalid tenant"),
            ("auth disable", "tenants need authentication"),
        ]:
            self.assertIn(text, self.rejection(*command.split()), command)
        self.assertIn("tenant not found", self.rejection("tenant", "set", "green", "--keys", "5", status=3))
        self.assertIn("already exists", self.rejection("tenant", "add", "blue", "--prefix", "/other/"))
        self.assertEqual(self.call("auth/status", ROOT)["authRevision"], before)
        self.root("role", "grant-permission", "blue", "read", "/shared/", "--prefix")
        self.root("user", "grant-role", "blue", "root")

    def test_tenants_need_authentication_and_the_cluster_version(self):
        self.node, = self.start_cluster(1)
        self.wait_for_cluster_version(4, self.node.socket)
        self.ctl("tenant", "add", "blue", status=1)
        self.assertIn("need authentication", self.stderr)
        self.node, = self.start_cluster(1, "--max-cluster-version=3")
        self.enable()
        self.assertIn("cluster version", self.rejection("tenant", "add", "blue"))

    def test_a_declaration_can_be_repeated(self):
        self.start()
        for keys in 5, 5, 7:
            self.root("tenant", "ensure", "blue", "--keys", str(keys), "--tenant-user", "blue")
            self.assertEqual(self.tenants()["blue"]["quota_keys"], keys)
        self.assertIn("another prefix", self.rejection("tenant", "ensure", "blue", "--prefix", "/other/"))

    def set_up_as_kamaji_does(self, name):
        self.call("auth/user/add", ROOT, name=name, password="secret")
        self.call("auth/role/add", ROOT, name=name)
        self.call("auth/role/grant", ROOT, name=name, perm={"permType": "READWRITE", **below(f"/{name}/")})
        self.call("auth/user/grant", ROOT, user=name, role=name)

    def test_the_calls_of_kamaji_create_and_end_a_tenant(self):
        self.start()
        self.set_up_as_kamaji_does("plain")
        self.assertEqual(self.root("tenant", "defaults", "--auto", "--keys", "3"),
                         "auto on, quota 512.0MiB, keys 3, leases 10000\n")
        self.put(ROOT, "/blue/early", "1")
        self.set_up_as_kamaji_does("blue")
        self.assertEqual({name: (row["keys"], row["quota_keys"]) for name, row in self.tenants().items()},
                         {"blue": (1, 3)})
        leases = [self.grant(BLUE) for _ in range(3)]
        for number, lease in enumerate(leases[:2]):
            self.put(BLUE, f"/blue/leased/{number}", lease=lease)
        self.call("auth/role/delete", ROOT, role="blue")
        self.assertEqual(self.tenants(), {})
        self.assertNotIn("leases", self.call("lease/leases", ROOT))
        self.assertEqual(self.call("kv/range", ROOT, **below("/blue/"))["count"], "1")

    def test_removal_can_delete_the_keys(self):
        self.start()
        for name in "blue", "green":
            self.add(name)
            self.put(login(name), f"/{name}/key")
        self.root("tenant", "remove", "blue", "--delete-keys")
        self.root("tenant", "remove", "green")
        self.assertEqual(self.root("list", "-o", "raw"), "/green/key\n")
        self.root("auth", "disable")


class Quota(TenantCase):
    def test_a_full_tenant_recovers_with_one_delete_and_harms_nobody(self):
        for storage in STORAGES:
            self.start(*storage)
            self.add("blue", "--quota", "10000")
            self.add("green")
            size = 5000 - len("/blue/a") - KEY_OVERHEAD_BYTES
            for key in "/blue/a", "/blue/b":
                self.put(BLUE, key, "x" * size)
            self.assertEqual(self.put(BLUE, "/blue/c", status=429)["message"], NO_SPACE)
            self.assertIn(b"quota", self.send("PUT", "/blue/c", "", BLUE, 507))
            self.put(BLUE, "/blue/a", "x" * (size + 1000))
            self.put(BLUE, "/blue/a", "x" * (size + 1001), 429)
            self.put(GREEN, "/green/key", "x" * 20000)
            self.assertNotIn("alarms", self.call("maintenance/alarm", ROOT))
            self.assertIn(b"\nmetastore_tenants_nearly_full 1\n", self.send("GET", "/metrics"))
            status = self.call("maintenance/status", BLUE)
            self.assertEqual((status["dbSize"], status["dbSizeQuota"]), ("11000", "10000"))
            self.put(ROOT, "/blue/root")
            self.call("kv/txn", BLUE, success=[{"request_put": {"key": b64("/blue/c")}},
                                               {"request_delete_range": below("/blue/a")}])
            self.put(BLUE, "/blue/d")
            before = self.tenants()["blue"]
            self.assertEqual((before["keys"], before["rejected"]), (4, 3))
            self.kill(self.node)
            self.node = self.restart(self.node)
            self.assertEqual(self.tenants()["blue"]["size_bytes"], before["size_bytes"])

    def test_a_backup_keeps_the_tenants(self):
        self.start()
        self.add("blue", "--keys", "1", "--leases", "1")
        self.put(BLUE, "/blue/key", lease=self.grant(BLUE))
        before = self.tenants()["blue"]
        self.root("backup", "file")
        self.ctl("restore", "file", "--data-dir", "restored")
        self.kill(self.node)
        self.node = self.start_node(self.node.url.split(":")[1], "restored", "--data-dir=restored")
        after = self.tenants()["blue"]
        self.assertEqual((after["size_bytes"], after["leases"]), (before["size_bytes"], 1))
        self.put(BLUE, "/blue/other", status=429)
        self.grant(BLUE, 429)

    def test_a_tenant_is_restored_while_others_keep_their_writes(self):
        self.start()
        for name in "blue", "green":
            self.add(name)
        revision = self.put(BLUE, "/blue/key", "old")["header"]["revision"]
        self.put(BLUE, "/blue/key", "new")
        self.put(GREEN, "/green/key", "new")
        arguments = "tenant", "restore", "blue", "--to-revision", revision
        self.root(*arguments, "--confirm", self.root(*arguments, "--dry-run", "-o", "raw").strip())
        self.assertEqual([self.root("get", f"/{name}/key", "-o", "raw") for name in ("blue", "green")], ["old", "new"])


class Isolation(TenantCase):
    def test_the_leases_of_another_tenant_do_not_exist(self):
        self.start()
        self.add("blue", "--leases", "2")
        self.add("green")
        self.call("auth/user/add", ROOT, name="plain", password="secret")
        self.root("role", "add", "plain")
        self.root("role", "grant-permission", "plain", "readwrite", "/plain/", "--prefix")
        self.root("user", "grant-role", "plain", "plain")
        lease, shared = self.grant(BLUE), self.grant(ROOT)
        self.put(BLUE, "/blue/key", lease=lease)
        for name in "green", "plain":
            self.assertEqual(self.call("lease/timetolive", login(name), ID=lease, keys=True)["TTL"], "-1")
            self.assertNotIn("TTL", self.call("lease/keepalive", login(name), ID=lease)["result"])
            self.call("lease/revoke", login(name), 404, ID=lease)
            self.put(login(name), f"/{name}/key", lease=lease, status=404)
        listed = {user: sorted(row["ID"] for row in self.call("lease/leases", user).get("leases", []))
                  for user in (BLUE, GREEN, login("plain"), ROOT)}
        self.assertEqual(listed, {BLUE: [lease], GREEN: [], login("plain"): [shared], ROOT: sorted([lease, shared])})
        self.assertEqual(self.call("lease/keepalive", BLUE, ID=lease)["result"]["TTL"], "600")
        for _ in range(2):
            self.send("PUT", "/blue/ttl?ttl=600", "", BLUE)
        self.send("PUT", "/blue/more?ttl=600", "", BLUE, 507)
        self.grant(BLUE, 429)

    def test_a_new_tenant_inherits_nothing_from_a_removed_one(self):
        self.start()
        self.add("blue")
        revision = self.put(BLUE, "/blue/secret", "value")["header"]["revision"]
        self.root("tenant", "remove", "blue", "--delete-keys")
        self.root("tenant", "add", "blue", "--tenant-user", "blue")
        self.assertEqual(self.tenants()["blue"]["requests"], 0)
        self.assertIn("compacted", self.call("kv/range", BLUE, 400, **below("/blue/"), revision=revision)["message"])
        deletion = self.watch(BLUE, **below("/blue/"), start_revision=int(revision) + 1, prev_kv=True)
        self.assertTrue(json.loads(deletion.readline())["result"]["canceled"])
        stream = self.watch(BLUE, **below("/blue/"))
        self.put(BLUE, "/blue/new")
        self.assertEqual(len(json.loads(stream.readline())["result"]["events"]), 1)
        arguments = "tenant", "restore", "blue", "--to-revision", revision
        self.root(*arguments, "--confirm", self.root(*arguments, "--dry-run", "-o", "raw").strip())
        self.assertEqual(self.root("get", "/blue/secret", "-o", "raw"), "value")

    def test_a_watch_from_before_its_tenant_must_reconnect(self):
        self.start()
        self.add("green")
        for line in "role add blue", "role grant-permission blue readwrite /blue/ --prefix":
            self.root(*line.split())
        self.call("auth/user/add", ROOT, name="blue", password="secret")
        self.root("user", "grant-role", "blue", "blue")
        unbound, bound = self.watch(BLUE, **below("/blue/")), self.watch(GREEN, **below("/green/"))
        self.root("tenant", "add", "blue")
        self.assertIn('"code":14', unbound.readline().decode().replace("grpc_code", "code"))
        self.put(GREEN, "/green/key")
        self.assertIn("events", json.loads(bound.readline())["result"])

    def test_a_large_delete_shortens_no_history(self):
        self.start("--history-max-bytes=8M")
        for name in "blue", "green":
            self.add(name)
        revision = self.put(GREEN, "/green/key", "old")["header"]["revision"]
        for number in range(12):
            self.put(BLUE, f"/blue/{number}", "x" * 1_000_000)
        self.call("kv/deleterange", BLUE, **below("/blue/"))
        for _ in range(20):
            self.put(GREEN, "/green/key", "new")
            time.sleep(0.05)
        self.assertEqual(self.call("kv/range", GREEN, key=b64("/green/key"), revision=revision)["count"], "1")

    def test_reports_reveal_no_other_tenant(self):
        self.start()
        for name in "blue", "green":
            self.add(name)
            self.put(login(name), f"/{name}/key", "value")
        for user in None, BLUE, "root:wrong":
            self.assertNotIn(b"metastore_tenant_", self.send("GET", "/metrics", user=user))
        for path in "tenants", "top", "status", "events":
            text = json.dumps(self.call(f"admin/{path}", BLUE))
            self.assertNotIn("green", text)
            self.assertNotIn(b64("/green"), text)
        self.assertIn("not found", self.call("admin/tenants", BLUE, 400, name="green")["message"])
        self.call("admin/tenants", BLUE, 403, with_rows=True)
        self.assertEqual(self.ctl("--user", BLUE, "tenant", "list", "-o", "raw"), "blue\n")

    def test_the_metrics_are_exact_across_api_workers(self):
        self.start("--api-workers=2")
        self.add("blue")
        for number in range(20):
            self.put(BLUE, "/blue/key", "x" * 100)
        streams = [self.watch(BLUE, **below("/blue/")) for _ in range(3)]
        size = len("/blue/key") + 100 + KEY_OVERHEAD_BYTES
        for name, value in ("bytes", size), ("keys", 1), ("history_bytes_total", 19 * size), ("requests_total", 20):
            self.assertEqual(self.tenant_metric(name, "blue"), value, name)
        until(lambda: self.tenant_metric("watches", "blue") == self.tenant_metric("connections", "blue") == 3)
        for stream in streams:
            stream.close()
            stream.connection.close()
        until(lambda: self.tenant_metric("watches", "blue") == self.tenant_metric("connections", "blue") == 0)

    def test_a_tenant_learns_of_compactions(self):
        self.start("--history=1", "--history-retention=1s")
        self.add("blue")
        stream = self.watch(BLUE, key=b64("compact_rev_key"), start_revision=1)
        self.put(BLUE, "compact_rev_key", status=403)
        for _ in range(3):
            self.put(BLUE, "/blue/key")
        announced = int(base64.b64decode(json.loads(stream.readline())["result"]["events"][0]["kv"]["value"]))
        self.assertLessEqual(announced, self.status()["node"]["history"]["first_revision"])
        self.assertGreater(announced, 0)

    def test_churn_is_delayed_and_shortens_no_history(self):
        self.start("--history-max-bytes=32M", "--request-timeout=1s", "--election-timeout=200")
        for name in "blue", "green":
            self.add(name)
        revision = self.put(GREEN, "/green/key", "old")["header"]["revision"]
        self.put(GREEN, "/green/key", "new")
        headers = {"Authorization": "Basic " + b64(BLUE)}

        def churn():
            connection = self.connect()
            for _ in range(100):
                connection.request("PUT", "/blue/key", "x" * 200_000, headers)
                response = connection.getresponse()
                response.read()
                if response.status == 503:
                    return

        threads = [threading.Thread(target=churn) for _ in range(4)]
        began = time.monotonic()
        for thread in threads:
            thread.start()
        while any(thread.is_alive() for thread in threads):
            self.put(GREEN, "/green/other", str(time.monotonic() - began))
        self.assertEqual(self.call("kv/range", GREEN, key=b64("/green/key"), revision=revision)["count"], "1")
        self.assertIn("delaying the writes of tenant blue", self.admin("status"))
        self.assertNotIn("delayed_tenant", self.call("admin/status", GREEN)["node"]["history"])
        self.assertGreater(self.tenant_metric("delayed_seconds_total", "blue"), 1)
        self.assertEqual(self.tenant_metric("delayed_seconds_total", "green"), 0)
        self.assertIn(b"\nmetastore_tenants_delayed 1\n", self.send("GET", "/metrics"))
        self.call("kv/deleterange", BLUE, key=b64("/blue/key"))
        self.root("tenant", "remove", "blue")
        self.add("red")
        self.put(login("red"), "/red/key")

    def test_unread_watches_stall_only_their_own_tenant(self):
        for storage in STORAGES:
            self.start(*storage)
            for name in "blue", "green":
                self.add(name)
            unread = [self.watch(BLUE, **below("/blue/")) for _ in range(150)]
            for number in range(20):
                self.put(BLUE, "/blue/key", str(number % 10) * 1_000_000)
            revision = self.put(GREEN, "/green/key", "x" * 500_000)["header"]["revision"]
            replay = self.watch(GREEN, **below("/green/"), start_revision=1)
            self.assertEqual(json.loads(replay.readline())["result"]["events"][0]["kv"]["mod_revision"], revision)
            self.put(GREEN, "/green/key", "y" * 500_000)
            self.assertEqual(json.loads(replay.readline())["result"]["events"][0]["kv"]["version"], "2")
            for stream in unread[1:]:
                stream.close()
                stream.connection.close()
            versions = []
            while len(versions) < 20:
                versions += [event["kv"]["version"] for event in json.loads(unread[0].readline())["result"]["events"]]
            self.assertEqual(versions, [str(number) for number in range(1, 21)])
