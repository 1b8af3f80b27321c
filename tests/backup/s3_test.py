"""Tests of backups, archiving and restores with a real S3 server."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import re
import shutil
import signal
import ssl
import threading
import time
import unittest
import urllib.parse

from archive_fixture import LAG, SEED, Scenarios
from fixture import CTL, FAILED, STORAGES, TIMEOUT_S, needs_etcd, until
from s3_exchange import KEY_ID, SECRET, TWO_PARTS, Exchange
from s3_fixture import SERVER, S3Case


class Transfers(S3Case):
    def setUp(self):
        super().setUp()
        self.node, = self.start_cluster(1)

    def test_every_request_survives_every_fault(self):
        def serve(exchange):
            (fault if next(requests) == failing else Exchange.forward)(exchange)

        self.env["AWS_ENDPOINT_URL"] = self.listen(serve)
        for keys, fault in itertools.product((1, TWO_PARTS), (Exchange.throttle, Exchange.cut, Exchange.corrupt)):
            if fault is Exchange.throttle:
                self.fill(keys)
            for failing in itertools.count():
                requests, url = itertools.count(), f"{self.store}/{keys} {fault.__name__}+{failing}&ü"
                self.ctl("backup", url)
                self.assertIn(f" {keys} keys", self.ctl("check", url))
                if next(requests) <= failing:
                    break
            self.assertGreater(failing, 3)
        self.ctl("backup", url, status=FAILED)
        self.assertIn("already exists", self.stderr)

    def test_lasting_faults_get_clear_errors(self):
        def skew(exchange):
            exchange.headers.replace_header("X-Amz-Date", "20200101T000000Z")
            exchange.forward()

        def hang(exchange):
            stalled.append(exchange.path)
            exchange.hang()

        stalled = []
        cases = [("bucket", {"AWS_ACCESS_KEY_ID": "wrong"}, "check the credentials"),
                 ("bucket", {"AWS_SECRET_ACCESS_KEY": "wrong"}, "check the secret access key"),
                 ("bucket", {"AWS_ACCESS_KEY_ID": ""}, "no credentials"),
                 ("missing", {}, "create the bucket"),
                 *(("bucket", {"AWS_ENDPOINT_URL": self.listen(fault)}, text) for fault, text in (
                     (skew, "the server's time" if SERVER == "rclone" else "set this machine's clock"),
                     (hang, "does not respond"),
                     (Exchange.throttle, "SlowDown"), (Exchange.cut, "transfer closed|Empty reply|bytes missing")))]
        running = [(self.spawn(CTL, *command, f"s3://{bucket}/{number}", **env), text)
                   for number, (bucket, env, text) in enumerate(cases)
                   for command in (["backup"], ["backup", "list"], ["check"], ["restore", f"--data-dir=new{number}"])]
        for process, text in running:
            self.assertEqual(process.wait(2 * TIMEOUT_S), FAILED, process.args)
            self.assertRegex((process.stdout.read() + os.pread(process.log.fileno(), 9999, 0)).decode(), text)
        self.assertEqual(list(self.path(".").glob("new*")), [])
        # Each of the four commands gives up after its second timeout.
        self.assertLessEqual(len(stalled), 4 * 2, stalled)

    def test_an_interrupted_upload_leaves_nothing(self):
        def serve(exchange):
            if "partNumber=2" in exchange.path:
                uploads.append(self.s3("GET", "bucket?prefix=prod%2Fb&uploads="))
                process.send_signal(signal.SIGINT)
                exchange.hang()
            else:
                exchange.forward()

        self.fill(TWO_PARTS)
        uploads = []
        process = self.spawn(CTL, "backup", f"{self.store}/b", AWS_ENDPOINT_URL=self.listen(serve))
        self.assertNotEqual(process.status(), 0)
        uploads.append(self.s3("GET", "bucket?prefix=prod%2Fb&uploads="))
        self.assertEqual(([b"<Upload>" in each for each in uploads], self.stored()), ([True, False], []))

    @unittest.skipUnless(SERVER == "minio", "only MinIO is set up with a KMS")
    def test_server_side_encryption(self):
        for keys in 1, TWO_PARTS:
            self.fill(keys)
            for name, env in ("AES256", {"AWS_SERVER_SIDE_ENCRYPTION": "AES256"}), ("kms", {"AWS_SSE_KMS_KEY_ID": "backups"}):
                self.ctl("backup", f"{self.store}/{name}{keys}", **env)
                self.assertIn(f" {keys} keys", self.ctl("check", f"{self.store}/{name}{keys}", **env))
                self.load(f"{name}{keys}")
                self.assertIn(name, self.s3_headers["x-amz-server-side-encryption"])

    @unittest.skipUnless(SERVER == "minio", "only MinIO is set up to issue temporary credentials")
    def test_every_source_of_credentials(self):
        """MinIO issues and checks the temporary credentials. The services that hand them out are imitated."""
        issued = self.s3("POST", "", b"Action=AssumeRole&Version=2011-06-15", service="sts")
        fields = dict(re.findall(r"<(\w+)>([^<]+)<", issued.decode()))
        as_json = json.dumps(fields | {"Token": fields["SessionToken"]}).encode()
        roles = "/latest/meta-data/iam/security-credentials/"

        def serve(exchange):
            proof = exchange.headers["X-aws-ec2-metadata-token"] or exchange.headers["Authorization"] or \
                dict(urllib.parse.parse_qsl(exchange.body.decode())).get("WebIdentityToken")
            exchange.reply(200, {("/", "a+token"): issued, ("/pod", "a+token"): as_json,
                                 ("/latest/api/token", None): b"imds", (roles, "imds"): b"node",
                                 (roles + "node", "imds"): as_json}[exchange.path, proof])

        url = self.listen(serve)
        self.path("token").write_text("a+token\n")
        self.path("keys").write_text(f"[ops]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
        del self.env["AWS_ACCESS_KEY_ID"], self.env["AWS_SECRET_ACCESS_KEY"]
        sources = [dict(AWS_SHARED_CREDENTIALS_FILE="keys", AWS_PROFILE="ops"),
                   dict(AWS_ACCESS_KEY_ID=fields["AccessKeyId"], AWS_SECRET_ACCESS_KEY=fields["SecretAccessKey"],
                        AWS_SESSION_TOKEN=fields["SessionToken"]),
                   dict(AWS_WEB_IDENTITY_TOKEN_FILE="token", AWS_ROLE_ARN="arn:role", AWS_ENDPOINT_URL_STS=url),
                   dict(AWS_CONTAINER_CREDENTIALS_FULL_URI=f"{url}/pod", AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE="token"),
                   dict(AWS_EC2_METADATA_SERVICE_ENDPOINT=url, AWS_EC2_METADATA_DISABLED="")]
        for env in sources:
            self.ctl("backup", f"--backup-dir={self.store}", **env)
        self.assertEqual(len(self.stored()), len(sources))

    def test_the_certificate_of_the_server_is_verified(self):
        self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=s3", "-addext",
                     "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "cert.pem")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.path("cert.pem"), self.path("key.pem"))
        self.env["AWS_ENDPOINT_URL"] = self.listen(Exchange.forward, tls)
        self.ctl("backup", f"{self.store}/b", status=FAILED)
        self.assertIn("AWS_CA_BUNDLE", self.stderr)
        self.env["AWS_CA_BUNDLE"] = "cert.pem"
        self.start()
        self.archived(self.put("k"))

    def test_a_list_has_several_pages(self):
        for number in range(1, 1101):
            self.save(f"metastore-0000000000000007-cli-{number:08}-20270115T075959Z-i5-r5.backup", b"x")
        self.assertEqual(len(self.json("backup", "list", self.store)[0]["backups"]), 1100)

    @needs_etcd
    def test_a_snapshot_of_etcd(self):
        url = self.start_etcd()
        self.ctl("-e", url, "put", "k", "v")
        self.execute("etcdctl", "--endpoints", url, "snapshot", "save", "etcd.db", ETCDCTL_API="3")
        self.save("etcd.db", self.path("etcd.db").read_bytes())
        self.store += "/etcd.db"
        self.assertEqual(self.json("du", "--file", self.store)[0]["total"]["keys"], 1)
        self.restore()
        self.assertEqual(self.raw("get", "k"), "v")


class Archive(Scenarios, S3Case):
    RESTORES = 20

    def test_writes_continue_while_the_server_hangs(self):
        behavior = Exchange.forward
        self.env["AWS_ENDPOINT_URL"] = self.listen(lambda exchange: behavior(exchange))
        self.start("--snapshot-count=10", "--snapshot-catch-up-entries=1")
        hung = []
        behavior = lambda exchange: (exchange.hang(), hung.append(exchange))  # noqa: E731
        until(lambda: self.put("k") and hung)
        time.sleep(TIMEOUT_S / 2)  # The second attempt waits for a whole minute.
        until(lambda: self.put("k") and "does not respond" in self.admin("events"))
        self.assertGreater(self.metric(LAG), 10)
        behavior = Exchange.forward
        self.archived(self.put("k"))
        self.assertEqual(len(self.windows()), 1)
        for name in ("apid", "raftd", "storaged") if os.geteuid() == 0 else ():
            process = self.path(f"/proc/{self.worker(self.node, name)}")
            self.assertNotIn(SECRET, (process / "environ").read_text())
            self.assertNotIn("libcurl", (process / "maps").read_text())

    @contextlib.contextmanager
    def writing(self, urls):
        """Yields a dictionary that receives each acknowledged key and the time of its acknowledgment."""
        acknowledged, numbers, stop = {}, itertools.count(), threading.Event()

        def write(url):
            while not stop.wait(0.005):
                key = f"/{next(numbers)}"
                with contextlib.closing(http.client.HTTPConnection(url, timeout=TIMEOUT_S)) as connection, \
                        contextlib.suppress(OSError, http.client.HTTPException):
                    connection.request("PUT", key, key)
                    if connection.getresponse().status == 204:
                        acknowledged[key] = time.monotonic()

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writers = pool.map(write, urls)
            try:
                yield acknowledged
            finally:
                stop.set()
            list(writers)

    def test_the_loss_of_all_disks_loses_at_most_15_seconds(self):
        for number, storage in enumerate(STORAGES):
            self.store = f"s3://bucket/{number}"
            nodes = self.start(*storage, "--backup-archive-interval=10s", "--snapshot-count=500",
                               "--snapshot-catch-up-entries=50", size=3)
            with self.writing([node.url for node in nodes]) as acknowledged:
                for count in range(100, 1001, 100):  # A slow machine writes little between the kills.
                    until(lambda: len(acknowledged) > count, f"{count} writes")
                for worker in self.random.sample([None, None, "raftd", "storaged"] * 2, 8):
                    leader = until(lambda: next((node for node in nodes
                                                 if self.local_status(node)["node"]["state"] == "leader"), None))
                    if worker:
                        os.kill(self.worker(leader, worker), signal.SIGKILL)
                    else:
                        nodes[nodes.index(leader)] = self.restart(leader)
                    time.sleep(self.random.uniform(2, 8))  # The load runs.
                lost_at = time.monotonic()
                for node in nodes:
                    self.kill(node)
                    shutil.rmtree(self.path(node.socket).parent)
            self.restore(storage=storage)
            restored = {each["key"] for each in self.content() if each.get("key") == each.get("value", "")}
            lost_s = lost_at - min((at for key, at in acknowledged.items() if key not in restored), default=lost_at)
            print(f"SEED={SEED}: restored {len(restored)} of {len(acknowledged)} keys, lost {lost_s:.1f} s")
            self.assertGreater(len(restored), 1000)
            self.assertLess(lost_s, 15)
