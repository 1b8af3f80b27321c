"""Tests of `du` and `top`."""
import collections
import random
import re

from fixture import FAILED, STORAGES, USAGE, ApiCase, as_export, b64, needs_etcd, until


def names(rows):
    return [row["name"] for row in rows]


class Usage(ApiCase):
    def test_du_equals_a_model_online_and_in_a_backup(self):
        for number, storage in enumerate(STORAGES):
            self.node, = self.start_cluster(1, *storage)
            rng, live, history = random.Random(number), {}, collections.Counter()
            for _ in range(3):
                batch = {f"/{rng.choice('aab')}/{rng.randrange(4)}/{rng.randrange(2000)}": "v" * rng.randrange(200)
                         for _ in range(4000)}
                history.update({key: len(key + live[key]) for key in batch if key in live})
                live |= batch
                self.ctl("import", stdin=as_export(batch.items()))
            self.ctl("del", "--prefix", "/b/1/")
            history.update({key: len(2 * key + live.pop(key)) for key in list(live) if key.startswith("/b/1/")})
            self.ctl("backup", f"backup{number}")

            def measure(prefix):
                sizes = [len(key + value) for key, value in live.items() if key.startswith(prefix)]
                return len(sizes), sum(sizes), sum(size for key, size in history.items() if key.startswith(prefix))

            for source in ([], [f"--file=backup{number}"]):
                for prefix, rows in (("/", 10), ("/b/", 4), ("/c", 0)):
                    report, = self.json("du", prefix, *source)
                    self.assertEqual(len(report["prefixes"] + report["subprefixes"]), rows)
                    for row in (report["total"] | {"name": prefix}, *report["prefixes"], *report["subprefixes"]):
                        self.assertEqual((row["keys"], row["live_bytes"], row["history_bytes"]), measure(row["name"]))
            self.ctl("put", "/b/large", "v" * 5000)
            self.assertRegex(self.ctl("du"), r"(?s)PREFIX\n[^\n]* /a/\n.*KEY\n[^\n]* /b/large\n")
            self.call("kv/compaction", revision=self.call("kv/range", key="AA==")["header"]["revision"], physical=True)
            self.assertEqual(self.json("du")[0]["total"]["history_bytes"], 0)
        self.ctl("du", "--limit=501", status=USAGE)
        self.ctl("du", "--file=missing", status=FAILED)

    @needs_etcd
    def test_du_reads_a_snapshot_of_etcd(self):
        url = self.start_etcd()
        for value in ("old", "newer"):
            self.ctl("-e", url, "put", "/a/k", value)
        self.execute("etcdctl", "--endpoints", url, "snapshot", "save", "etcd.db", ETCDCTL_API="3")
        self.assertEqual(self.json("du", "--file=etcd.db")[0]["prefixes"],
                         [{"name": "/a/", "keys": 1, "live_bytes": 9, "history_bytes": 7}])
        self.ctl("-e", url, "du", status=FAILED)
        self.assertIn("--file", self.stderr)

    def test_top_finds_the_busiest_by_each_measure_across_members_and_workers(self):
        nodes = self.start_cluster(2, "--api-workers=2")
        for self.node in nodes:
            connection = self.connect()
            for number in range(1500):
                connection.request("GET", "/hot/key" if number % 3 else f"/cold/{number}")
                connection.getresponse().read()
        self.ctl("put", "/large/key", stdin="v" * 500_000)
        revision = self.call("kv/put", key=b64("/watched/key"))["header"]["revision"]
        self.ctl("watch", "/watched/", f"--since={revision}", "--limit=1")
        for measure, prefix in (("bytes", "/large/"), ("events", "/watched/"), ("requests", "/hot/")):
            report, = self.json("top", f"--by={measure}")
            self.assertEqual([report[part][0]["name"] for part in ("prefixes", "keys", "clients")],
                             [prefix, prefix + "key", "127.0.0.1"])
        self.assertAlmostEqual(report["keys"][0]["requests"], 2000, delta=900)  # 8 standard deviations
        self.assertEqual((report["exact_keys"], report["exact_clients"]), (False, True))
        self.assertRegex(self.ctl("top"), r"(?s)~\d+ [^\n]* /hot/\n.*\n +30\d\d [^\n]* total\n.*~ marks an estimate")
        self.assertEqual(names(self.json("top", "/hot/")[0]["keys"]), ["/hot/key"])

    def test_top_counts_few_keys_exactly(self):
        self.node, = self.start_cluster(1, "--api-workers=2")
        connections = [self.connect() for _ in range(4)]
        for number in range(3000):
            connections[number % 4].request("GET", f"/hot/{number % 10}")
            connections[number % 4].getresponse().read()
        report, = self.json("top", "/hot/")
        self.assertEqual(([row["requests"] for row in report["keys"]], report["exact_keys"]), ([300] * 10, True))
        self.assertNotIn("~", self.ctl("top"))

    def test_top_finds_the_members_and_names_those_that_it_cannot_count(self):
        nodes = self.start_cluster(3, each=[["--name=one"], ["--name=two"],
                                            ["--name=far", "--advertise=http://127.0.0.1:1"]])
        one, two, far = (node.url for node in nodes)
        for url in (one, two, far):
            self.ctl("-e", url, "put", "/k", "v")

        def top(*options):
            report, = self.json("top", "/k", *options)
            counted = [member for member in report["members"] if "error" not in member]
            self.assertEqual((report["total"]["requests"], report["complete"]), (len(counted), len(counted) == 3))
            self.assertTrue(all(0 < member["period_seconds"] <= 60 for member in counted))
            return names(counted)

        until(lambda: top("-e", f"{one},{far},{one}") == ["one", "two", "far"])
        until(lambda: top("-e", one) == ["one", "two"])
        self.assertEqual(top("-e", one, "--local"), ["one"])
        until(lambda: top("-e", one, "--user=root:unused") == ["one", "two"])
        for node in nodes[1:]:
            self.kill(node)
        self.assertRegex(self.ctl("top", "-e", f"{two},{one}"),
                         r"^Load on only 1 of 3 members\n  member one: the last \d+ s\n  member two is not counted: ")

    def test_top_does_not_leave_tls(self):
        self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=test",
                     "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key", "-out", "cert")
        tls = ["--tls-cert=cert", "--tls-key=key"]
        nodes = self.start_cluster(3, each=[tls, tls, []])
        until(lambda: re.search(r"(?s)only 2 of 3.*member 3 is not counted: \S+ has no TLS",
                                self.ctl("top", "-e", nodes[0].url, "--cacert=cert")))

    def test_one_user_cannot_hide_the_undo_of_another(self):
        self.node, = self.start_cluster(1, "--password-hash=bcrypt", "--bcrypt-cost=4")
        for line in ("user add app:secret", "user add guest:secret", "role add app", "user grant-role app app",
                     "role grant-permission app write /app"):
            self.ctl(*line.split())
        self.enable()
        for login, keys in [("guest:secret", 5)] + [("app:secret", 2)] * 25 + [("root:root-secret", 777), ("app:secret", 2)]:
            self.call("admin/hold", login, revision=1, reverted_keys=keys, reverted_to=1)
        events = until(lambda: (found := self.call("admin/events", "root:root-secret", kinds=["undo"])["events"]) and
                       sum(int(event["count"]) for event in found) == 27 and found)
        self.assertEqual(len(events), 21)
        self.assertIn("client root@127.0.0.1 began to return 777 keys to revision 1", [event["message"] for event in events])
        self.call("admin/events", "app:secret", status=403, kinds=["undo"])
        self.assertNotIn("undo", [event["kind"] for event in self.call("admin/events", "app:secret")["events"]])

    def test_users_see_only_what_they_may_read(self):
        self.node, = self.start_cluster(1, "--password-hash=bcrypt", "--bcrypt-cost=4")
        self.wait_until_users_are_supported()
        self.call("auth/role/add", name="app")
        self.call("auth/role/grant", name="app", perm={"key": b64("/app/"), "range_end": b64("/app0")})
        self.call("auth/user/add", name="app", password="app-secret")
        self.call("auth/user/grant", user="app", role="app")
        self.enable()
        root, app = "--user=root:root-secret", "--user=app:app-secret"
        for key in ("/app/k", "/secret/k"):
            self.ctl(root, "put", key, "v")
        self.ctl(app, "get", "/app/k")
        self.assertLessEqual({"root@127.0.0.1", "app@127.0.0.1"}, set(names(self.json(root, "top")[0]["clients"])))
        report, = self.json(app, "top")
        self.assertEqual((names(report["keys"]), report["clients"], report["total"]["requests"]), (["/app/k"], [], 2))
        self.assertEqual(names(self.json(app, "du", "/app/")[0]["keys"]), ["/app/k"])
        for denied in ([app, "du"], [app, "du", "/app"], ["du", "/app/"], ["top"]):
            self.assertEqual(self.ctl(*denied, status=FAILED), "")
