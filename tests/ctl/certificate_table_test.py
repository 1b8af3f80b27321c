"""Tries each certificate of certificate_cases.py as a client's, a server's and a peer's.

If MS_TEST_ETCD_DIR names a directory with etcd 3.5, the column with etcd's results is checked too. Both programs get
the same command lines. Without that variable or MS_LONG, only a quarter of the rows are tried, which MS_SEED chooses.
"""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import signal
import socket
import ssl
import subprocess
import tempfile
import unittest

from certificate_cases import TOPICS, Row, leaf, table
from fixture import CTL, NODE, TIMEOUT_S, free_ports, until
from pki import joined

ETCD_DIR = os.environ.get("MS_TEST_ETCD_DIR")
ROWS = [row for rows in TOPICS.values() for row in rows]
if not ETCD_DIR and not os.environ.get("MS_LONG"):
    ROWS = ROWS[int(os.environ.get("MS_SEED", 0)) % 4::4]
PLAIN = Row("a certificate without anything special", [leaf()])


def warnings(log):
    return "\n".join(line for line in log.splitlines() if '"level":"info"' not in line)


class Trial(contextlib.ExitStack):
    """Tries one row. The method for each role returns None if the certificate is accepted, or else the messages."""
    server, client = [NODE, "etcd"], [CTL, "--timeout=30"]
    serving, connected = r"serving", r"connected to member"
    rejected = r"TLS handshake failed|(failed|rejected).*(cannot verify|not valid for|too small)"

    def __init__(self, row):
        super().__init__()
        self.row, self.dir = row, pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        files = {"cert": joined(*row.chain), "key": row.key or row.pkcs8, "pkcs8": row.pkcs8, "ca": joined(*row.trust),
                 "plain": joined(*PLAIN.chain, PLAIN.pkcs8),
                 "dialing": row.dialing and joined(row.dialing, row.dialing.key_pem())}
        for name, text in files.items():
            (self.dir / name).write_bytes((text or "").encode())
        (self.dir / "crl").write_bytes(row.crl or b"")

    def spawn(self, name, *args):
        env = {"SSL_CERT_FILE": "ca", "METASTORE_MEMORY_DIR": str(self.dir), "METASTORE_MEMORY_LIMIT": "512M"}
        with open(self.dir / f"{name}.log", "wb") as log:
            process = self.enter_context(subprocess.Popen(args, cwd=self.dir, env=os.environ | env, stdout=log,
                                                          stderr=log, process_group=0))
        process.output = (self.dir / f"{name}.log").read_text
        self.callback(lambda: process.poll() is None and os.killpg(process.pid, signal.SIGKILL))
        return process

    def start(self, name, peers, client_url, *flags):
        listen_url = re.sub("https://.*:", "https://127.0.0.1:", peers[name])
        return self.spawn(name, *self.server, f"--name={name}", f"--listen-client-urls={client_url}",
                          f"--advertise-client-urls={client_url}", f"--listen-peer-urls={listen_url}",
                          f"--initial-advertise-peer-urls={peers[name]}", "--heartbeat-interval=50",
                          "--initial-cluster=" + ",".join(map("=".join, peers.items())), *flags)

    def wait_for(self, pattern, *processes):
        """Waits until a process has printed the pattern or exited, and returns the output of all."""
        def output():
            return "".join(process.output() for process in processes)

        try:
            until(lambda: any(each.poll() is not None for each in processes) or re.search(pattern, output()),
                  pattern, pause_s=0.03)
        except AssertionError as error:
            raise AssertionError(warnings(output())) from error
        return output()

    def context(self, protocol):
        """Returns a context that presents the row's certificate, however weak, and verifies nothing."""
        context = ssl.SSLContext(protocol)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_ciphers("DEFAULT:@SECLEVEL=0")
        context.load_cert_chain(self.dir / "cert", self.dir / "pkcs8")
        return context

    def as_client(self):
        node = self.start("single", {"single": "unix://single:1"}, "unixs://single:2", "--cert-file=plain",
                          "--key-file=plain", "--trusted-ca-file=ca", "--client-cert-auth",
                          *["--client-crl-file=crl"] * bool(self.row.crl), *self.row.flags.get("c", ()))
        self.wait_for(self.serving, node)
        with contextlib.suppress(ssl.SSLError, ConnectionError), socket.socket(socket.AF_UNIX) as plain:
            plain.settimeout(TIMEOUT_S)
            plain.connect(str(self.dir / "single:2"))
            with self.context(ssl.PROTOCOL_TLS_CLIENT).wrap_socket(plain) as connection:
                connection.sendall(b"GET /version HTTP/1.0\r\n\r\n")
                if b" 200 " in connection.recv(4096):
                    return None
        return self.wait_for(self.rejected, node)

    def as_server(self):
        address = f"{self.row.host or '127.0.0.1'}:3"
        listener = self.enter_context(socket.create_server(str(self.dir / address), family=socket.AF_UNIX))
        listener.settimeout(0.05)
        context = self.context(ssl.PROTOCOL_TLS_SERVER)
        context.set_alpn_protocols(["h2"])
        client = self.spawn("client", *self.client, f"--endpoints=unixs://{address}", "--cacert=ca", "--cert=cert",
                            "--key=key", "get", "key")
        while client.poll() is None:
            with contextlib.suppress(TimeoutError):
                plain = listener.accept()[0]
                plain.settimeout(TIMEOUT_S)
                with contextlib.suppress(ssl.SSLError, ConnectionError), context.wrap_socket(plain, True) as connection:
                    if connection.recv(3) == b"PRI":
                        return None
        return client.output()

    def peer_urls(self):
        """A host name is that of a Unix-domain socket, so that it needs no DNS."""
        return [f"unixs://{self.row.host}:{port}" if self.row.host else f"https://127.0.0.1:{port}"
                for port in self.row.ports]

    def as_peer(self):
        row, urls = self.row, self.peer_urls()
        flags = ["--peer-cert-file=cert", "--peer-key-file=key", "--peer-trusted-ca-file=ca", "--peer-client-cert-auth",
                 *["--peer-crl-file=crl"] * bool(row.crl),
                 *["--peer-client-cert-file=dialing", "--peer-client-key-file=dialing"] * bool(row.dialing),
                 *row.flags.get("p", ())]
        nodes = [self.start(name, dict(zip("ab", urls)), f"unix://{name}:6", *flags) for name in "ab"]
        output = self.wait_for(f"{self.connected}|{self.rejected}", *nodes)
        return None if re.search(self.connected, output) else output


class EtcdTrial(Trial):
    server, client = [f"{ETCD_DIR}/etcd"], [f"{ETCD_DIR}/etcdctl", "--command-timeout=3s"]
    serving, connected = r"serving client traffic", r"established TCP streaming connection"
    reasons = r"tls:|x509|revoked|authentication failed"
    rejected = rf"rejected connection.*({reasons})"

    def peer_urls(self):
        """etcd's peers do not use TLS on Unix-domain sockets, so etcd gets its own /etc/hosts instead."""
        if self.row.host:
            (self.dir / "hosts").write_text(f"127.0.0.1 {self.row.host}\n")
            self.server = ["unshare", "-rm", "sh", "-c", 'mount --bind hosts /etc/hosts && exec "$@"', "-",
                           *self.server]
        return [f"https://{self.row.host or '127.0.0.1'}:{port}" for port in self.row.ports]


class Table(unittest.TestCase):
    def results(self, kind):
        """Yields each row and role, with a future for the result."""
        def run(row, role):
            with kind(row) as trial:
                return getattr(trial, f"as_{role}")()

        ports = iter(free_ports(2 * len(ROWS)))
        for row in ROWS:
            row.ports = next(ports), next(ports)
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            yield from [(row, role, pool.submit(run, row, role))
                        for row in ROWS for role in ("client", "server", "peer") if role[0] in row.roles]

    def check(self, messages, is_accepted, reason):
        if is_accepted:
            self.assertTrue(messages is None, warnings(messages or ""))
        else:
            self.assertRegex("accepted" if messages is None else warnings(messages), reason)

    def test_metastore(self):
        for row, role, result in self.results(Trial):
            with self.subTest(row.title, role=role):
                self.check(result.result(), role[0] in row.ours, row.reason)

    @unittest.skipUnless(ETCD_DIR, "MS_TEST_ETCD_DIR does not name a directory with etcd 3.5")
    def test_etcd(self):
        if "Version: 3.5." not in subprocess.check_output([*EtcdTrial.server, "--version"], text=True):
            self.skipTest("the table has the results of etcd 3.5")
        for row, role, result in self.results(EtcdTrial):
            with self.subTest(row.title, role=role):
                self.check(result.result(), role[0] in row.etcd, EtcdTrial.reasons)

    def test_the_guide_has_the_table(self):
        guide = pathlib.Path(__file__).parents[2] / "deploy/docs/certificates.md"
        self.assertTrue(table() in guide.read_text(), "paste the output of tests/ctl/certificate_cases.py")
