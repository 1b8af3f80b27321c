"""Tests of the audit log, of resetting the root password, and of the warnings about an exposed port."""
import json
import os
import pathlib
import re
import resource
import signal
import socket
import struct
import subprocess
import tempfile

from fixture import FAILED, TIMEOUT_S, ApiCase, Process, b64, free_ports, suspend, until

ROOT, ALICE = "root:root-secret", "alice:alice-secret"
DROPPED = "metastore_audit_dropped_lines_total"
HEADER = ("time", "seq", "node", "source", "address", "uid", "pid", "revision")


def put(key):
    return {"request_put": {"key": b64(key), "value": b64("value-secret")}}


class Audit(ApiCase):
    def start(self, *options, path=None):
        self.path, self.seen = path or f"{self.dir}/audit.log", 0
        self.node, = self.start_cluster(1, f"--audit-log={self.path}", "--liveness-deadline=1h", *options)

    def lines(self, path=None):
        with open(path or self.path, "rb") as file:
            text = file.read()
        self.assertNotRegex(text, rb"secret|argon2|" + b64("value-secret").encode())
        self.assertLess(max(map(len, text.split(b"\n"))), 4096)
        return [json.loads(line) for line in text.split(b"\n")[:-1]]

    def take(self, count):
        """Waits for the next lines, and returns them."""
        self.seen += count
        until(lambda: len(self.lines()) >= self.seen)
        return self.lines()[self.seen - count:self.seen]

    def expect(self, *expected):
        """Compares the next lines, except for the fields in HEADER. Returns the last line."""
        lines = self.take(len(expected))
        self.assertEqual([" ".join(f"{value}" if name in ("api", "operation", "outcome") else f"{name}={value}"
                                   for name, value in line.items() if name not in HEADER) for line in lines],
                         list(expected))
        return lines[-1]

    def grpc(self, method, message, *options):
        self.execute("curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "-Hcontent-type: application/grpc",
                     "--data-binary", "@-", *options, f"{self.node.url}/etcdserverpb.{method}",
                     stdin=struct.pack(">BI", 0, len(message)) + message)

    def test_each_change_has_a_line(self):
        self.start()
        self.assertEqual(os.stat(self.path).st_mode & 0o777, 0o600)
        self.send("PUT", "/a", "value-secret", user="forged:x")
        line = self.expect("rest Put key=/a ok")
        self.assertRegex(f"{line['time']} {line['address']}", r"^\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z 127\.0\.0\.1:\d+$")
        self.assertEqual((line["seq"], line["node"], line["source"], line["revision"]), (1, 1, "apid", 2))
        self.send("GET", "/a")
        self.send("PUT", "/a", "v", status=412, **{"If-None-Match": "*"})
        self.send("DELETE", "/a?prefix=true")
        self.grpc("KV/Put", b"\n\x02\xff\x00\x12\x0cvalue-secret")
        self.call("kv/put", key=b64("€" * 1000))
        self.call("kv/put", key=b64("\1" * 768))
        false = [{"key": b64("x"), "target": "VERSION", "version": 1}]
        self.call("kv/txn", compare=false, success=[put("no")], failure=[
            {"request_range": {"key": b64("x")}}, put('"\n'), {"request_txn": {"success": [put("b")], "failure": [put("no")]}}])
        self.call("kv/txn", compare=false, success=[put("no")])
        self.expect("rest Put key=/a failed error=condition failed", "rest DeleteRange key=/a range_end=/b ok deleted=1",
                    "grpc Put key_base64=/wA= ok", f"json Put key={'€' * 256} key_bytes=3000 ok",
                    f"json Put key_base64={'AQEB' * 256} ok", 'json Put request=Txn key="\n ok',
                    "json Put request=Txn key=b ok", "json Txn key=no failed error=condition failed")

        self.call("lease/grant", ID=255, TTL=600)
        self.call("lease/keepalive", ID=255)
        self.call("lock/unlock", key=self.call("lock/lock", name=b64("l"), lease=255)["key"])
        self.call("lease/revoke", ID=255)
        self.call("kv/compaction", revision=2)
        self.call("maintenance/alarm")
        self.call("maintenance/alarm", action="DEACTIVATE", memberID=1, alarm="NOSPACE")
        self.send("POST", "/v3/maintenance/snapshot", "{}")
        self.expect("json LeaseGrant lease=00000000000000ff ttl=600 ok",
                    "json Put request=Lock key=l/ff lease=00000000000000ff ok",
                    "json DeleteRange request=Unlock key=l/ff ok deleted=1", "json LeaseRevoke lease=00000000000000ff ok",
                    "json Compact ok", "json AlarmDeactivate request=Alarm member=1 detail=NOSPACE ok", "json Snapshot ok")

        self.admin("status")
        self.admin("member", "add", "2", "http://127.0.0.1:1", "--learner")
        self.admin("backup", "backup")
        self.admin("log-level", "warn")
        line = self.expect("admin MemberAddLearner member=2 detail=http://127.0.0.1:1 ok", "admin Backup ok",
                           "admin LogLevel detail=warn ok")
        self.assertEqual((line["source"], line["uid"]), ("supervisor", os.geteuid()))
        self.send("DELETE", "/2")
        self.expect("rest MemberRemove member=2 ok")

    def test_each_denial_has_a_line(self):
        for storage in ["memory"] + ["rocksdb"] * (os.environ.get("ROCKSDB") != "0"):
            self.start(f"--storage={storage}", path=f"{self.dir}/{storage}.log")
            self.check_denials()

    def check_denials(self):
        self.wait_until_users_are_supported()
        self.call("auth/user/add", name="alice", password="alice-secret")
        self.call("auth/role/add", name="app")
        self.call("auth/role/grant", name="app", perm={"permType": "READWRITE", "key": b64("/a"), "range_end": b64("/b")})
        self.call("auth/user/grant", user="alice", role="app")
        self.enable()
        self.expect("json UserAdd target_user=alice ok", "json RoleAdd role=app ok",
                    "json RoleGrantPermission key=/a range_end=/b role=app detail=readwrite ok",
                    "json UserGrantRole target_user=alice role=app ok", "json UserAdd target_user=root ok",
                    "json UserGrantRole target_user=root role=root ok", "json AuthEnable ok")

        self.send("GET", "/x?prefix=true", status=401)
        self.send("PUT", "/x", "v", user="\udcff:wrong-secret", status=401)
        self.grpc("KV/Put", b"\n\x01k", "-Htoken: token-secret")
        self.call("auth/authenticate", name='a"}\n', password="wrong-secret", status=400)
        token = self.call("auth/authenticate", name="alice", password="alice-secret")["token"]
        self.send("PUT", "/x", "v", status=403, Origin="https://other.example")
        self.expect("rest Range key=/x range_end=/y denied error=no credentials",
                    "rest user_base64=/w== Put key=/x denied error=wrong user name or password",
                    "grpc Put key=k denied error=invalid token",
                    'json user=a"}\n Authenticate denied error=wrong user name or password',
                    "json user=alice Authenticate ok", "rest HttpRequest detail=/x denied error=origin not allowed")

        self.send("GET", "/x", status=403, Authorization=token)
        self.send("PUT", "/x", "v", ALICE, 403)
        self.send("GET", "/x?watch=true", user=ALICE, status=403)
        self.call("kv/txn", ALICE, 403, success=[put("/a"), put("/x")])
        self.call("cluster/member/remove", ALICE, 403, ID=1)
        watch = self.open("GET", "/a?watch=true", user=ALICE)
        self.call("auth/user/revoke", ROOT, name="alice", role="app")
        watch.read()
        self.expect(*(f"{line} denied error=permission denied" for line in (
            "rest user=alice Range key=/x", "rest user=alice Put key=/x", "rest user=alice Watch key=/x",
            "json user=alice Txn key=/x", "json user=alice MemberRemove")))
        self.assertCountEqual([(line["user"], line["operation"], line["outcome"]) for line in self.take(2)],
                              [("root", "UserRevokeRole", "ok"), ("alice", "Watch", "denied")])
        self.call("auth/user/changepw", ROOT, name="root", password="new-secret")
        self.expect("json user=root UserChangePassword target_user=root ok")

    def test_a_denied_lock_creates_no_lease(self):
        self.start()
        self.wait_until_users_are_supported()
        self.call("auth/user/add", name="alice", password="alice-secret")
        self.call("auth/role/add", name="app")
        for name, access in ("r", "READ"), ("w", "WRITE"), ("rw", "READWRITE"):
            self.call("auth/role/grant", name="app",
                      perm={"permType": access, "key": b64(name + "/"), "range_end": b64(name + "0")})
        self.call("auth/user/grant", user="alice", role="app")
        self.enable()
        self.take(9)
        for path, method in ("lock/lock", "Lock"), ("election/campaign", "Campaign"):
            for name in "r", "w":
                self.call(path, ALICE, 403, name=b64(name))
                self.expect(f"json user=alice {method} key={name}/ range_end={name}0 denied error=permission denied")
        self.assertNotIn("leases", self.call("lease/leases", ALICE))
        self.call("lock/lock", ALICE, name=b64("rw"))
        self.assertEqual(len(self.call("lease/leases", ALICE)["leases"]), 1)

    def begin_requests(self, count, method, path, body, **headers):
        """Sends a request `count` times over HTTP/2. Returns the socket once apid has read them all."""
        def frame(kind, flags, stream, payload):
            return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload

        fields = {":method": method, ":scheme": "http", ":path": path, ":authority": self.node.url} | headers
        block = b"".join(bytes([0, len(name), *name.encode(), len(value), *value.encode()])
                         for name, value in fields.items())
        requests = b"".join(frame(1, 4, 2 * i + 1, block) + frame(0, 1, 2 * i + 1, body) for i in range(count))
        client = self.enterContext(socket.create_connection(self.node.url.split(":"), TIMEOUT_S))
        client.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b"") + requests + frame(6, 0, 0, b"pingpong"))
        received = b""
        while b"pingpong" not in received:
            received += client.recv(4096) or self.fail("apid closed the connection")
        return client

    def test_an_abandoned_password_guess_is_recorded(self):
        self.start("--request-timeout=1m")
        self.wait_until_users_are_supported()
        # One guess against this hash takes about a second, so the last guesses are still waiting when they end.
        self.call("auth/user/add", name="slow", hashedPassword=b64("$2b$14$" + "." * 53))
        self.enable()
        token = self.call("auth/authenticate", name="root", password="root-secret")["token"]
        self.take(5)
        count, basic = 30, "Basic " + b64("slow:wrong-secret")
        clients = [self.begin_requests(count, "PUT", "/k", b"v", authorization=basic),
                   self.begin_requests(count, "POST", "/v3/auth/authenticate", b'{"name":"slow","password":"wrong-secret"}')]
        # A login begins with a linearizable read, which is complete when this later one is.
        self.send("POST", "/v3/auth/status", "{}", Authorization=token)
        self.open("POST", "/v3/kv/range", "{}", "slow:wrong-secret", 429, **{"Grpc-Timeout": "1m"})
        for client in clients:
            client.close()
        lines = self.take(2 * count + 1)
        self.assertEqual({(line["user"], line["outcome"]) for line in lines}, {("slow", "denied")})
        self.assertEqual({line["operation"] for line in lines if line["error"] == "login not completed"},
                         {"Put", "Authenticate", "Range"})
        self.assertEqual(self.metric("metastore_auth_failures_total"), len(lines))

    def test_a_write_without_a_result_has_an_unknown_outcome(self):
        self.start("--request-timeout=1m")
        self.send("PUT", "/first", "v")
        self.take(1)
        suspend(self.worker(self.node, "raftd"))
        self.grpc("KV/Put", b"\n\x01k", "-Hgrpc-timeout: 1m")
        self.expect("grpc Put key=k unknown error=timed out")

        client = self.spawn("curl", "--noproxy", "*", "--http2-prior-knowledge", "-XPUT", "-dv", f"{self.node.url}/gone")
        until(lambda: self.metric("metastore_http_requests_in_flight") == 1)
        client.kill()
        self.expect("rest Put key=/gone unknown error=canceled")

        # The client has reset the connection before apid accepts it.
        apid = self.worker(self.node, "apid")
        suspend(apid)
        connection = self.connect()
        connection.request("POST", "/v3/kv/txn", json.dumps({"success": [put("a")], "failure": [put("b")]}),
                           {"Grpc-Timeout": "1m"})
        address = "%s:%d" % connection.sock.getsockname()
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()
        os.kill(apid, signal.SIGCONT)
        self.assertEqual([(line["key"], line["outcome"], line["address"]) for line in self.take(2)],
                         [("a", "unknown", address), ("b", "unknown", address)])

        os.kill(apid, signal.SIGKILL)
        self.assertEqual(self.take(1)[0]["operation"], "WorkerDied")
        os.kill(self.worker(self.node, "raftd"), signal.SIGCONT)
        self.send("PUT", "/last", "v")
        self.expect("rest Put key=/last ok")

    def test_the_file_is_rotated_and_is_complete_after_a_stop(self):
        self.start()
        self.send("PUT", "/old", "v")
        self.take(1)
        os.rename(self.path, self.path + ".1")
        self.node.send_signal(signal.SIGHUP)
        until(lambda: os.path.exists(self.path))
        self.write_many(3)
        self.admin("stop")
        self.assertEqual([line["key"] for line in self.lines(self.path + ".1")], ["/old"])
        self.assertEqual([line["seq"] for line in self.lines()], list(range(2, 3 * 128 + 3)))

    def write_many(self, transactions):
        """Runs transactions that each produce 128 lines of about 2 KiB."""
        deletes = [{"request_delete_range": {"key": b64(b"\xfe" * 768), "range_end": b64(b"\xff" * 768)}}] * 128
        for _ in range(transactions):
            self.call("kv/txn", success=deletes)

    def test_a_stalled_fifo_blocks_nothing(self):
        os.mkfifo(f"{self.dir}/fifo")
        self.start(path=f"{self.dir}/fifo")
        self.admin("reload")
        self.write_many(40)
        until(lambda: self.metric(DROPPED) > 0)
        self.admin("log-level", "info")
        with open(self.path, "rb") as fifo:
            self.assertIn("LogLevel", (json.loads(line)["operation"] for line in fifo))

    def test_a_full_disk_only_postpones_lines(self):
        log = f"{self.dir}/node.log"
        self.start(f"--log-file={log}")
        self.write_many(1)
        self.take(128)
        limits = resource.prlimit(self.node.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(self.node.pid, resource.RLIMIT_FSIZE, (os.path.getsize(self.path) + 20, limits[1]))
        self.send("PUT", "/first", "v")
        until(lambda: "kept in memory" in pathlib.Path(log).read_text())
        self.send("PUT", "/second", "v")
        resource.prlimit(self.node.pid, resource.RLIMIT_FSIZE, limits)
        self.assertEqual(self.expect("rest Put key=/first ok", "rest Put key=/second ok")["seq"], 130)
        self.assertEqual(self.metric(DROPPED), 0)

    def test_a_stopped_supervisor_blocks_nothing(self):
        self.start()
        suspend(self.node.pid)
        try:
            self.write_many(30)
        finally:
            os.kill(self.node.pid, signal.SIGCONT)
        until(lambda: len(self.lines()) + self.metric(DROPPED) == 30 * 128)

    def test_the_root_password_can_be_reset(self):
        self.start()
        self.wait_until_users_are_supported()
        self.admin("auth", "reset-root", stdin="new-secret\n", status=FAILED)
        self.assertIn("does not exist", self.stderr)
        self.enable()
        token = self.call("auth/authenticate", name="root", password="root-secret")["token"]
        self.assertEqual(self.take(5)[0]["outcome"], "failed")
        self.assertIn("was reset", self.admin("auth", "reset-root", stdin="new-secret\n"))
        self.expect("admin ResetRoot target_user=root ok")
        self.send("PUT", "/k", "v", "root:new-secret")
        self.send("PUT", "/k", "v", ROOT, 401)
        self.send("PUT", "/k", "v", status=401, Authorization=token)


class Exposure(ApiCase):
    def start(self):
        """Starts a node on the wildcard address. The socket is bound to the loopback device for safety."""
        self.log = self.enterContext(tempfile.TemporaryFile("a+"))
        with socket.socket() as listener:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
            listener.bind(("0.0.0.0", 0))
            listener.listen()
            self.node = self.enterContext(Process(
                ("sh", "-c", 'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&0 </dev/null', "sh",
                 *self.node_command(f"--data-dir={self.dir}", f"--cluster=http://127.0.0.1:{self.peer_port}")),
                stdin=listener, stdout=subprocess.PIPE, stderr=self.log, env=self.env))
            self.node.url, self.node.socket = f"127.0.0.1:{listener.getsockname()[1]}", f"{self.dir}/1/admin.sock"
        self.addCleanup(self.kill, self.node)

    def wait_for(self, unprotected, cleartext):
        until(lambda: self.metric("metastore_api_cleartext_passwords") == cleartext and
              self.metric("metastore_api_unprotected") == unprotected)
        self.assertEqual(self.status()["node"]["auth_enabled"], not unprotected)
        # The node shares the file offset of self.log, so the log is read without using that offset.
        log = os.pread(self.log.fileno(), 1 << 20, 0).decode()
        return re.findall(r"beyond loopback without (\w+)", log)

    def test_the_warnings_follow_authentication(self):
        self.peer_port, = free_ports(1)
        self.start()
        self.send("PUT", "/k", "v")
        self.assertEqual(self.wait_for(unprotected=1, cleartext=0), ["authentication"])
        self.enable()
        self.assertEqual(self.wait_for(unprotected=0, cleartext=1), ["authentication", "TLS"])
        self.assertRegex(self.admin("status"), r"\nauth +enabled\n")
        self.assertEqual(self.node.stop(), 0)
        self.start()
        self.assertEqual(self.wait_for(unprotected=0, cleartext=1), ["TLS"])
        self.call("auth/disable", ROOT)
        self.assertEqual(self.wait_for(unprotected=1, cleartext=0), ["TLS", "authentication"])
