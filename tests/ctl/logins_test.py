"""Tests that clients stay logged in: over time, across failures, and while users are administered."""
import concurrent.futures
import http.client
import json
import os
import signal
import ssl
import time

from fixture import TIMEOUT_S, ApiCase, b64, until

TTL_S = 2
ROOT = "root:root-secret"
SECRET_HASH = "$2b$08$abcdefghijklmnopqrstuuKxCcvB7KZ7.BpDoK0bh6qM7Dl1/xiJa"  # of "secret"; takes about 15 ms


class Tokens(ApiCase):
    def start(self, size, *options):
        self.nodes = self.start_cluster(size, f"--auth-token-ttl={TTL_S}s", *options)
        self.node = self.nodes[0]
        self.wait_for_cluster_version(5, self.node.socket)  # Raising it takes a log entry.
        self.enable()
        self.log_in()

    def log_in(self):
        self.used = time.monotonic()
        self.token = self.call("auth/authenticate", name="root", password="root-secret")["token"]
        self.issued = time.monotonic()

    def status_at(self, node, token):
        """Returns the status of a read, or None if the node is not serving."""
        connection = http.client.HTTPConnection(node.url, timeout=TIMEOUT_S)
        try:
            connection.request("POST", "/v3/kv/range", json.dumps({"key": b64("k")}), {"Authorization": token})
            status = connection.getresponse().status
            return status if status < 500 else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def use(self, node):
        """Returns False if the token has expired, which is correct only if a slow machine has left it idle."""
        status = None
        while status is None:
            self.assertLess(time.monotonic() - self.used, TIMEOUT_S)
            began = time.monotonic()
            status = self.status_at(node, self.token)
        if status == 200:
            self.used = began
            return True
        self.assertEqual(status, 401)
        self.assertGreater(time.monotonic() - self.used, TTL_S / 2, "a token in use has expired")
        self.log_in()
        return False

    def expect_to_survive(self, disrupt, before, after):
        """Uses a token at one node until it is older than its TTL, and then at another node."""
        def attempt():
            until(lambda: self.use(before) and time.monotonic() > self.issued + 1.5 * TTL_S, "an old token", 0.1)
            disrupt()
            return self.use(after)

        until(attempt, "a token that survives")

    def kill_workers(self, *names):
        for worker in self.status()["workers"]:
            if worker["name"] in names:
                os.kill(worker["pid"], signal.SIGKILL)

    def test_use_on_one_member_extends_a_token_on_all_without_a_log_entry(self):
        self.start(3, "--state-check-interval=0")
        first, second, third = self.nodes
        idle = self.token
        self.assertEqual(self.status_at(second, idle), 200)
        self.log_in()  # Once this token is old, the idle one has expired.
        before = self.call("maintenance/status", ROOT)
        self.expect_to_survive(lambda: None, first, second)
        after = self.call("maintenance/status", ROOT)
        elections = int(after["raftTerm"]) - int(before["raftTerm"])
        self.assertLessEqual(int(after["raftIndex"]) - int(before["raftIndex"]), elections)

        def restart_without_file():
            self.kill(self.nodes[2])
            os.remove(os.path.join(os.path.dirname(third.socket), "token-expiry"))
            self.nodes[2] = self.restart(third)

        until(lambda: os.path.exists(os.path.join(os.path.dirname(third.socket), "token-expiry")))
        self.expect_to_survive(restart_without_file, first, third)
        for node in self.nodes:
            until(lambda: self.status_at(node, idle) is not None)
            self.assertEqual(self.status_at(node, idle), 401)

        self.use(first)
        self.call("auth/user/changepw", ROOT, name="root", password="root-secret")
        self.assertEqual([self.status_at(node, self.token) for node in self.nodes], [401] * 3)

    def test_a_single_node_keeps_extensions_and_expiry_across_restarts(self):
        self.start(1, "--api-workers=2")
        idle = self.token
        self.log_in()  # Once this token is old, the idle one has expired.
        self.expect_to_survive(lambda: self.kill_workers("apid", "raftd"), self.node, self.node)
        self.expect_to_survive(lambda: self.nodes.append(self.restart(self.nodes.pop())), self.node, self.node)
        self.assertEqual(self.status_at(self.node, idle), 401)

        # Only the passing of time can show this, because every attempt would extend the token.
        time.sleep(1.5 * TTL_S)
        self.assertEqual(self.status_at(self.node, self.token), 401)

    def test_use_extends_only_the_tokens_of_users_with_a_role(self):
        self.start(1)
        self.call("auth/user/add", ROOT, name="guest", password="secret")
        token = self.call("auth/authenticate", name="guest", password="secret")["token"]
        until(lambda: self.status_at(self.node, token) == 401, "the token to expire")

    def test_a_corrupt_file_extends_no_token(self):
        self.start(1)
        self.expect_to_survive(lambda: None, self.node, self.node)
        self.assertEqual(self.node.stop(), 0)
        with open(os.path.join(os.path.dirname(self.node.socket), "token-expiry"), "r+b") as file:
            file.seek(-4, os.SEEK_END)
            byte, = file.read(1)
            file.seek(-4, os.SEEK_END)
            file.write(bytes([byte | 8]))  # This moves the expiry by more than a century.
        self.restart(self.node)
        until(lambda: self.status_at(self.node, self.token) is not None)
        self.assertEqual(self.status_at(self.node, self.token), 401)


class Administration(ApiCase):
    def setUp(self):
        super().setUp()
        for name in "node", "app":
            self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}", "-addext",
                         "subjectAltName=IP:127.0.0.1", "-keyout", f"{name}.key", "-out", f"{name}.crt")
        self.node, = self.start_cluster(1, "--tls-cert=node.crt", "--tls-key=node.key", "--tls-client-ca=app.crt")
        self.context = ssl.create_default_context(cafile=f"{self.dir}/node.crt")
        self.context.load_cert_chain(f"{self.dir}/app.crt", f"{self.dir}/app.key")
        self.wait_until_users_are_supported()

    def connect(self):
        connection = http.client.HTTPSConnection(self.node.url, timeout=TIMEOUT_S, context=self.context)
        self.addCleanup(connection.close)
        return connection

    def add_user(self, name):
        self.call("auth/user/add", ROOT, name=name, password="secret")
        self.call("auth/user/grant", ROOT, user=name, role="root")

    def open_streams(self, login, name):
        """Opens a REST watch and a JSON watch of the key `name`, and waits for a lock of that name."""
        rest = self.open("GET", f"/{name}?watch=true", user=login)
        watch = self.open("POST", "/v3/watch", json.dumps({"create_request": {"key": b64(f"/{name}")}}), login)
        self.read_until(rest, "watching from")
        self.read_until(watch, "created")
        held = self.call("lock/lock", ROOT, name=b64(name))["key"]
        waiter = self.connect()
        waiter.request("POST", "/v3/lock/lock", json.dumps({"name": b64(name)}),
                       {"Authorization": "Basic " + b64(login)} if login else {})
        until(lambda: self.call("kv/range", ROOT, key=b64(name + "/"), range_end=b64(name + "0"))["count"] == "2")
        return name, rest, watch, held, waiter

    def read_until(self, stream, text):
        while text not in (line := stream.readline().decode()):
            self.assertNotIn("error", line)
            self.assertTrue(line, "the stream has ended")

    def expect_to_continue(self, name, rest, watch, held, waiter):
        self.send("PUT", f"/{name}", "new", ROOT)
        self.read_until(rest, "event: put")
        self.read_until(watch, b64("new"))
        self.call("lock/unlock", ROOT, key=held)
        self.assertEqual(waiter.getresponse().status, 200)

    def test_streams_with_credentials_continue_when_authentication_is_enabled(self):
        by_certificate = self.open_streams(None, "a")  # Its user does not exist yet.
        self.add_user("app")
        self.add_user("bob")
        by_password = self.open_streams("bob:secret", "b")
        self.enable()
        self.expect_to_continue(*by_certificate)
        self.expect_to_continue(*by_password)

    def test_enabling_authentication_again_ends_only_the_streams_of_old_tokens(self):
        self.add_user("app")
        self.enable()
        streams = [self.open_streams(None, "a"), self.open_streams("app:secret", "b")]
        token = self.call("auth/authenticate", name="app", password="secret")["token"]
        watch = self.open("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("/a")}}), token=token)
        self.read_until(watch, "created")
        self.call("auth/disable", ROOT)
        self.call("auth/enable")
        for each in streams:
            self.expect_to_continue(*each)
        self.assertEqual(json.loads(watch.read())["error"]["grpc_code"], 14)

    def test_a_password_change_ends_only_the_streams_of_that_password(self):
        self.add_user("app")
        self.enable()
        by_certificate = self.open_streams(None, "a")
        _, rest, watch, _, waiter = self.open_streams("app:secret", "b")
        self.call("auth/user/changepw", ROOT, name="app", password="other")
        self.send("PUT", "/b", "new", ROOT)
        self.expect_to_continue(*by_certificate)
        self.assertEqual([line for line in rest.read().decode().split("\n") if line.startswith("event")],
                         ["event: error"])
        self.assertEqual(json.loads(watch.read())["error"]["grpc_code"], 14, "etcd's clients reopen the stream")
        self.assertEqual(waiter.getresponse().status, 401)

        _, _, watch, _, _ = self.open_streams(None, "c")
        self.call("auth/user/delete", ROOT, name="app")
        self.send("PUT", "/c", "new", ROOT)
        self.assertEqual(list(json.loads(watch.read())), ["error"])

    def test_requests_with_a_certificate_outlast_a_password_change_and_take_effect_once(self):
        self.add_user("app")
        self.enable()
        lease = self.call("lease/grant", TTL=600)["ID"]

        def work(key):
            connection, count = self.connect(), 0
            while not changes.done():
                count += 1
                for path, fields in (("kv/put", {"key": key}), ("lease/keepalive", {"ID": lease}),
                                     ("kv/range", {"key": key})):
                    connection.request("POST", "/v3/" + path, json.dumps(fields))
                    response = json.load(connection.getresponse())
                    self.assertNotIn("error", response)
                self.assertEqual(int(response["kvs"][0]["version"]), count)

        with concurrent.futures.ThreadPoolExecutor(9) as pool:
            changes = pool.submit(lambda: [self.call("auth/user/changepw", ROOT, name="app", password=str(number))
                                           for number in range(30)])
            list(pool.map(work, [b64(str(number)) for number in range(8)]))
            changes.result()


class Passwords(ApiCase):
    def test_logins_may_wait_for_longer_than_the_request_timeout(self):
        self.node, = self.start_cluster(1)
        self.wait_until_users_are_supported()
        names = [f"user{number}" for number in range(200)]
        for name in names:
            self.call("auth/user/add", name=name, hashedPassword=b64(SECRET_HASH))
        self.enable()
        self.restart(self.node, "--request-timeout=1s")
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            tokens = list(pool.map(lambda name: self.call("auth/authenticate", name=name, password="secret")["token"],
                                   names))
        self.assertEqual(len(set(tokens)), len(names))

    def test_a_connection_accepts_only_the_current_password(self):
        self.node, = self.start_cluster(1)
        self.enable()
        connection = self.connect()

        def status(login):
            connection.request("GET", "/k", headers={"Authorization": "Basic " + b64(login)})
            response = connection.getresponse()
            response.read()
            return response.status

        self.assertEqual([status(login) for login in (ROOT, ROOT, ROOT[:-1], "root:root-secreT", ROOT)],
                         [404, 404, 401, 401, 404])
        self.call("auth/user/changepw", ROOT, name="root", password="other")
        self.assertEqual([status(ROOT), status("root:other")], [401, 404])
