"""Tests of listen URLs, Unix-domain sockets, self-signed certificates and gRPC keepalive."""
import concurrent.futures
import contextlib
import http.client
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import time
import unittest

from fixture import FAILED, TIMEOUT_S, Case, Process, free_ports, suspend, until

HEADERS, SETTINGS, PING, GOAWAY = 1, 4, 6, 7
END_STREAM_AND_HEADERS, ENHANCE_YOUR_CALM = 5, 11
GET_LIVEZ = b"\x82\x86\x04\x06/livez\x01\x01a"  # in HPACK


class ListenerCase(Case):
    def command(self, *options, directory="data"):
        return self.node_command(f"--data-dir={directory}", *options)

    def start(self, *options):
        """Starts a single node whose peer port the kernel chooses. Returns its process."""
        return self.start_server(*self.command("--listen-peer-urls=http://127.0.0.1:0", *options))

    def listeners(self):
        return self.local_status("data/1/admin.sock")["listeners"]

    def connect(self, url, context=None):
        scheme, address = url.split("://")
        if scheme.startswith("unix"):
            host, connection = "localhost", self.enterContext(socket.socket(socket.AF_UNIX))
            connection.settimeout(TIMEOUT_S)
            connection.connect(os.path.join(self.dir, address))
        else:
            host, port = address.rsplit(":", 1)
            connection = self.enterContext(socket.create_connection((host.strip("[]"), port), TIMEOUT_S))
        if scheme.endswith("s"):
            return self.enterContext(context.wrap_socket(connection, server_hostname=host))
        return connection

    def get(self, url, path="/livez", context=None, host="localhost"):
        """Returns the status and the body of a GET request."""
        connection = http.client.HTTPConnection(host)
        connection.sock = self.connect(url, context)
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()

    def trust(self, path="data/1/fixtures/client/cert.pem"):
        return ssl.create_default_context(cafile=os.path.join(self.dir, path))

    def make_certificate(self, name, *options, days="1"):
        self.execute("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                     "-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", f"/CN={name}", "-days", days, *options)

    def issue(self, name, usage):
        """Issues a certificate like those of kubeadm, which signs all of etcd's with one CA."""
        self.make_certificate(name, "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE",
                              "-addext", "keyUsage=critical,digitalSignature", "-addext", f"extendedKeyUsage={usage}",
                              "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1")


class Clients(ListenerCase):
    def test_every_url_serves_with_its_own_scheme(self):
        plain, secure, both, metrics, secure_metrics = (f"127.0.0.1:{port}" for port in free_ports(5))
        clients = [f"http://{plain}", f"https://{secure}", f"http://{both}", f"https://{both}", "unix://localhost:1234",
                   f"unixs://{self.dir}/tls.sock"]
        probes = [f"http://{metrics}", f"https://{secure_metrics}", "unix://metrics.sock"]
        node = self.start("--auto-tls", "--listen-client-urls=" + ",".join(clients),
                          "--listen-metrics=" + ",".join(probes), "--audit-log=audit.log")
        self.assertEqual((self.listeners()["clients"], self.listeners()["metrics"]), (clients, probes))
        for url in clients:
            self.ctl("--endpoints", url, "--cacert", "data/1/fixtures/client/cert.pem", "put", "/url", url)
            self.assertEqual(self.get(clients[0], "/url"), (200, url))
        for url in probes:
            self.assertEqual([self.get(url, path, self.trust())[0] for path in ("/metrics", "/url")], [200, 404], url)
        self.assertRaises(OSError, self.get, f"http://{secure}")
        self.assertRaises(OSError, self.get, f"https://{plain}", context=self.trust())

        # Only a TCP connection without TLS can be a DNS rebinding attack.
        self.assertEqual([self.get(url, "/url", self.trust(), "evil.example")[0] for url in clients],
                         [421, 200, 421, 200, 200, 200])

        self.assertEqual(node.stop(), 0)
        self.assertRegex(pathlib.Path(self.dir, "audit.log").read_text(), rf'"address":"unix:uid={os.geteuid()},pid=\d+"')
        self.assertFalse({"localhost:1234", "tls.sock", "metrics.sock"} & set(os.listdir(self.dir)))

    def test_a_socket_file_is_replaced_only_if_it_is_unused(self):
        self.kill(self.start("--listen-client-urls=unix://api.sock"))
        self.start("--listen-client-urls=unix://api.sock")
        pathlib.Path(self.dir, "file").write_text("precious")
        for name, cause in ("api.sock", "already in use"), ("file", "not a socket"):
            self.execute(*self.command(f"--listen-client-urls=unix://{name}", directory="other"), status=FAILED)
            self.assertIn(cause, self.stderr)
        self.assertEqual(self.get("unix://api.sock")[0], 200)
        self.assertEqual(pathlib.Path(self.dir, "file").read_text(), "precious")

    def test_a_self_signed_certificate_is_kept(self):
        options = "--auto-tls", "--listen-client-urls=unixs://api.sock", "--advertise=https://db.example:443"
        self.assertEqual(self.start(*options).stop(), 0)
        self.assertEqual(os.stat(f"{self.dir}/data/1/fixtures/client/key.pem").st_mode & 0o77, 0)
        trusted = self.trust()
        node = self.start(*options)
        self.assertIn(("DNS", "db.example"), self.connect("unixs://api.sock", trusted).getpeercert()["subjectAltName"])
        self.assertEqual(node.stop(), 0)
        self.ctl("check", "data/1")
        os.remove(f"{self.dir}/data/1/fixtures/client/key.pem")
        self.start(*options)
        self.assertRaises(ssl.SSLCertVerificationError, self.connect, "unixs://api.sock", trusted)
        self.connect("unixs://api.sock", self.trust())

    @unittest.skipUnless(os.geteuid() == 0, "only root can switch users")
    def test_files_belong_to_the_user(self):
        os.chmod(self.dir, 0o777)
        url, = (f"https://127.0.0.1:{port}" for port in free_ports(1))
        self.spawn(*self.command("--user=65534", "--auto-tls", f"--listen-client-urls=unix://api.sock,{url}",
                                 "--listen-peer-urls=http://127.0.0.1:0"))
        until(lambda: os.path.exists(f"{self.dir}/data/1/admin.sock"))
        self.assertEqual(self.get(url, context=self.trust())[0], 200)
        for name in "api.sock", "data/1/fixtures", "data/1/fixtures/client/key.pem":
            self.assertEqual(os.stat(f"{self.dir}/{name}").st_uid, 65534, name)
        self.ctl("-S", "data/1/admin.sock", "stop")
        until(lambda: not os.path.exists(f"{self.dir}/api.sock"))

    def test_a_client_certificate_can_be_optional(self):
        self.make_certificate("ca")
        self.make_certificate("untrusted")
        self.issue("client", "clientAuth")
        config = pathlib.Path(self.dir, "node.ini")
        config.write_text("tls-client-auth = optional\n")
        self.start("--config=node.ini", "--auto-tls", "--tls-client-ca=ca.crt",
                   "--listen-client-urls=unix://plain.sock,unixs://tls.sock")
        anonymous, client, untrusted = self.trust(), self.trust(), self.trust()
        client.load_cert_chain(f"{self.dir}/client.crt", f"{self.dir}/client.key")
        untrusted.load_cert_chain(f"{self.dir}/untrusted.crt", f"{self.dir}/untrusted.key")
        self.assertRaises(OSError, self.get, "unixs://tls.sock", context=untrusted)

        def served(connection):
            connection.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
            response = http.client.HTTPResponse(connection)
            response.begin()
            response.read()
            return response.status == 200

        connections = [self.connect("unix://plain.sock"), self.connect("unixs://tls.sock", client),
                       self.connect("unixs://tls.sock", anonymous)]
        self.assertTrue(all(map(served, connections)))
        self.ctl("-S", "data/1/admin.sock", "reload")
        self.assertTrue(all(map(served, connections)))
        config.write_text("tls-client-auth = required\n")
        self.ctl("-S", "data/1/admin.sock", "reload")
        # Python 3.13 leaves a failed write in the thread's OpenSSL error queue, and would report that
        # error again for the next read on another connection.
        with concurrent.futures.ThreadPoolExecutor() as executor:
            self.assertRaises(OSError, executor.submit(served, connections.pop()).result)
        self.assertTrue(all(map(served, connections)))

    def test_a_client_that_is_no_longer_trusted_loses_its_watches_but_completes_its_writes(self):
        self.make_certificate("ca")
        self.make_certificate("other")
        self.issue("client", "clientAuth")
        port, = free_ports(1)
        self.start("--auto-tls", "--tls-client-ca=ca.crt", "--liveness-deadline=60s", "--request-timeout=60s",
                   f"--listen-client-urls=unix://plain.sock,https://127.0.0.1:{port}")

        def curl(path, *options):
            return [self.spawn("curl", "-fsSkN", "--noproxy", "*", "--cert", "client.crt", "--key", "client.key",
                               version, f"https://127.0.0.1:{port}{path}", *options)
                    for version in ("--http1.1", "--http2")]

        def wait_for_metric(line):
            until(lambda: f"\n{line}\n" in self.get("unix://plain.sock", "/metrics")[1], line)

        watches = curl("/key?watch=true")
        wait_for_metric("etcd_debugging_mvcc_watcher_total 2")
        raftd = self.worker("data/1", "raftd")
        suspend(raftd)
        writes = curl("/key", "-XPUT", "-dvalue")
        wait_for_metric("etcd_server_proposals_pending 2")
        os.rename(f"{self.dir}/other.crt", f"{self.dir}/ca.crt")
        wait_for_metric("etcd_debugging_mvcc_watcher_total 0")
        os.kill(raftd, signal.SIGCONT)
        self.assertEqual([write.status() for write in writes], [0, 0])
        for watch in watches:
            self.assertNotEqual(watch.status(), 0)
            self.assertNotIn(b"event: put", watch.stdout.read())

    def test_each_exposed_url_is_checked_by_its_scheme(self):
        self.make_certificate("ca")
        for urls, auth, unprotected in (("https://0.0.0.0:0", "required", "0"), ("https://0.0.0.0:0", "optional", "1"),
                                        ("https://0.0.0.0:0,http://0.0.0.0:0", "required", "1")):
            shutil.rmtree(f"{self.dir}/data", ignore_errors=True)
            node = self.start("--auto-tls", "--tls-client-ca=ca.crt", f"--tls-client-auth={auth}",
                              f"--listen-client-urls=unix://api.sock,{urls}")
            metrics = self.get("unix://api.sock", "/metrics")[1]
            self.assertEqual(re.search(r"^metastore_api_unprotected (\d)", metrics, re.M)[1], unprotected, urls)
            self.kill(node)

    def test_sockets_from_systemd_take_the_scheme_of_their_url(self):
        plain, other, metrics = (self.enterContext(socket.create_server(("127.0.0.1", 0))) for _ in range(3))
        ports = [listener.getsockname()[1] for listener in (plain, other, metrics)]
        fds = [listener.fileno() for listener in (plain, other, metrics)]
        script = ("import fcntl, os, sys\n"
                  f"for to, fd in enumerate([fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 100) for fd in {fds}], 3):\n"
                  "    os.dup2(fd, to)\n"
                  "os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS='3', LISTEN_FDNAMES='api:api:metrics')\n"
                  "os.execv(sys.argv[1], sys.argv[1:])")
        node = self.enterContext(Process((sys.executable, "-c", script, *self.command(
            "--auto-tls", "--listen-peer-urls=http://127.0.0.1:0",
            f"--listen-client-urls=http://127.0.0.1:{ports[0]},unix://api.sock")), pass_fds=fds, cwd=self.dir,
            env=self.env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(self.kill, node)
        self.assertEqual(self.get(f"http://127.0.0.1:{ports[0]}")[0], 200)
        self.assertEqual(self.listeners()["clients"],
                         [f"http://127.0.0.1:{ports[0]}", f"https://127.0.0.1:{ports[1]}", "unix://api.sock"])
        self.assertEqual(self.get(f"http://127.0.0.1:{ports[2]}", "/key")[0], 404)


class Peers(ListenerCase):
    def start_pair(self, peers, *options):
        """Starts two members, and checks that each can commit a write. Each member has its own options."""
        for number, own in enumerate(options, 1):
            self.start_server(*self.command(f"--id={number}", "--cluster=" + ",".join(peers),
                                            f"--listen-client-urls=unix://client{number}", *own))
        for number in 1, 2:
            self.ctl("--endpoints", f"unix://client{number}", "put", "/key", "value")

    def test_members_connect_through_socket_files(self):
        self.start_pair(["unix://localhost:1", f"unix://{self.dir}/peer"], [], [])

    def test_auto_tls_connects_members_whose_urls_differ_from_their_listeners(self):
        first, second, spare = free_ports(3)
        self.start_pair([f"https://localhost:{first}", f"https://127.0.0.2:{second}"],
                        ["--peer-auto-tls", f"--listen-peer-urls=https://127.0.0.1:{spare},https://127.0.0.1:{first}"],
                        ["--peer-auto-tls", f"--listen-peer-urls=https://0.0.0.0:{second}"])
        self.assertEqual(self.listeners()["peers"], [f"https://127.0.0.1:{port}" for port in (spare, first)])

    def test_auto_tls_does_not_weaken_real_certificates(self):
        self.make_certificate("ca")
        self.issue("peer", "serverAuth,clientAuth")
        trusting = "--peer-auto-tls", "--peer-tls-cert=peer.crt", "--peer-tls-key=peer.key", "--peer-tls-ca=ca.crt"
        peers = [f"https://127.0.0.1:{port}" for port in free_ports(2)] + ["unixs://peer"]
        self.start_pair(peers, trusting, trusting)
        self.start_server(*self.command("--id=3", "--cluster=" + ",".join(peers), "--peer-auto-tls",
                                        "--listen-client-urls=unix://client3"))
        until(lambda: re.search(r"^metastore_peer_connections_rejected_total [1-9]",
                                self.get("unix://client1", "/metrics")[1], re.M))
        self.assertEqual(self.local_status("data/3/admin.sock")["node"]["leader"], 0)


class Keepalive(ListenerCase):
    def open(self, first_frames=b""):
        connection = self.connect("unix://api.sock")
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self.frame(SETTINGS) + first_frames)
        return connection, self.frames(self.enterContext(connection.makefile("rb")))

    def frame(self, kind, payload=b"", flags=0, stream=0):
        return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload

    def frames(self, stream):
        """Yields the kind, the flags and the payload of each frame, until the server closes the connection."""
        while header := stream.read(9):
            yield header[3], header[4], stream.read(int.from_bytes(header[:3], "big"))

    def test_too_many_pings_end_the_connection(self):
        self.start("--listen-client-urls=unix://api.sock", "--grpc-keepalive-min-time=1h")
        connection, frames = self.open()
        for stream in 1, 3:  # Each response forgives the earlier pings.
            connection.sendall(3 * self.frame(PING, bytes(8)) +
                               self.frame(HEADERS, GET_LIVEZ, END_STREAM_AND_HEADERS, stream))
            self.assertIn(HEADERS, (kind for kind, _, _ in frames))
        connection.sendall(5 * self.frame(PING, bytes(8)))
        self.assertEqual([payload[4:] for kind, _, payload in frames if kind == GOAWAY],
                         [struct.pack(">I", ENHANCE_YOUR_CALM) + b"too_many_pings"])

    def test_short_requests_keep_a_connection_from_being_idle(self):
        self.start("--listen-client-urls=unix://api.sock", "--idle-timeout=1s")
        served_at = time.monotonic()
        connection, frames = self.open()
        kinds = (kind for kind, _, _ in frames)
        for stream in range(1, 50, 2):  # This outlasts the interval between the server's checks.
            sent_at = time.monotonic()
            with contextlib.suppress(BrokenPipeError):
                connection.sendall(self.frame(HEADERS, GET_LIVEZ, END_STREAM_AND_HEADERS, stream))
            if next(kind for kind in kinds if kind in (HEADERS, GOAWAY)) == GOAWAY:
                break
            served_at = sent_at
            time.sleep(0.1)
        else:
            self.assertIn(GOAWAY, kinds)
        self.assertGreater(time.monotonic() - served_at, 1)
        self.assertIn(GOAWAY, kinds)  # The first one was only an announcement.

    def test_a_silent_client_is_pinged_and_then_disconnected(self):
        self.start("--listen-client-urls=unix://api.sock", "--grpc-keepalive-interval=1ms",
                   "--grpc-keepalive-timeout=1ms")
        _, frames = self.open(10 * self.frame(PING, bytes(8)))  # By default, a client may ping at any rate.
        seen = [(kind, flags) for kind, flags, _ in frames]
        self.assertIn((PING, 0), seen)
        self.assertNotIn((GOAWAY, 0), seen)
