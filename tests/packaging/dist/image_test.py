"""Runs the image under crun and runc."""
import json
import os
import socket
import ssl
import tempfile
import threading
from pathlib import Path

from container import ENGINES, TIMEOUT_S, ContainerTest, default_seccomp, prepare_namespaces, request, run, unpack_image

UID = 1000650000  # has no entry in /etc/passwd, like the user IDs that OpenShift assigns
DATA = "/var/lib/metastore"
FALLBACK = "storing the memory engine's file in the data directory"
PKI = "/etc/kubernetes/pki/etcd"
# From the manifest that `kubeadm init phase etcd local` of Kubernetes 1.34 writes.
KUBEADM_COMMAND = f"""etcd --advertise-client-urls=https://192.0.2.11:2379 --cert-file={PKI}/server.crt
    --client-cert-auth=true --data-dir=/var/lib/etcd --feature-gates=InitialCorruptCheck=true
    --initial-advertise-peer-urls=https://192.0.2.11:2380 --initial-cluster=cp1=https://192.0.2.11:2380
    --key-file={PKI}/server.key --listen-client-urls=https://127.0.0.1:2379,https://192.0.2.11:2379
    --listen-metrics-urls=http://127.0.0.1:2381 --listen-peer-urls=https://192.0.2.11:2380 --name=cp1
    --peer-cert-file={PKI}/peer.crt --peer-client-cert-auth=true --peer-key-file={PKI}/peer.key
    --peer-trusted-ca-file={PKI}/ca.crt --snapshot-count=10000 --trusted-ca-file={PKI}/ca.crt
    --watch-progress-notify-interval=5s""".split()


def serve_dns(server, addresses):
    """Responds to queries for the IPv4 addresses of the given names, until the socket is shut down."""
    while (received := server.recvfrom(512))[0]:
        query, client = received
        end = query.index(0, 12) + 5
        name = bytes(byte if byte > 31 else ord(".") for byte in query[13:end - 5]).decode()
        record = b""
        if name in addresses and query[end - 4:end - 2] == b"\0\1":
            record = b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton(addresses[name])
        flags = b"\x81\x80" if name in addresses else b"\x81\x83"
        server.sendto(query[:2] + flags + bytes([0, 1, 0, bool(record), 0, 0, 0, 0]) + query[12:end] + record, client)


class ImageTest(ContainerTest):
    @classmethod
    def setUpClass(cls):
        prepare_namespaces()
        run("ip", "address", "add", "192.0.2.11/32", "dev", "lo")
        cls.root, cls.settings = unpack_image(Path(cls.enterClassContext(tempfile.TemporaryDirectory())))

    def setUp(self):
        super().setUp()
        # A container engine gives a new volume the mode of the directory in the image.
        self.data = self.make_volume("data", (self.root / DATA[1:]).stat().st_mode)

    def start_image(self, *arguments, **options):
        """Starts the entry point with the arguments, or with the image's default arguments."""
        options = {"uid": UID, "volumes": {DATA: self.data}} | options
        return self.start(*self.settings["Entrypoint"], *(arguments or self.settings["Cmd"]), **options)

    def write_megabytes(self, count, **options):
        """Stores `count` values of 1 MiB each, and returns the value."""
        value = os.urandom(1 << 20)
        for number in range(count):
            request(f"/large/{number}", value, "PUT", **options)
        return value

    def test_lifecycle(self):
        for runtime in ("crun", "runc"):
            for engine in ENGINES:
                with self.variant(runtime=runtime, engine=engine):
                    volumes = {DATA: self.make_volume(f"{runtime}-{engine}")}
                    container = self.check_lifecycle(
                        lambda: self.start_image("--storage", engine, runtime=runtime, volumes=volumes))
                    self.assertEqual(container.execute("metastorectl", "get", "/first"), "1\n")
                    self.assertIn("leader", container.execute("metastorectl", "status"))
                    self.assertEqual(container.stop(), 0)

    def test_default_command_serves_other_hosts(self):
        self.start_image().wait_until_ready("http://192.0.2.11:9121")

    def test_data_may_exceed_dev_shm(self):
        container = self.start_image().wait_until_ready()
        value = self.write_megabytes(100)
        self.assertIn(FALLBACK, container.log())
        for signal in ("KILL", "TERM"):
            container.stop(signal)
            container = self.start_image().wait_until_ready()
            self.assertEqual(request("/large/99"), value)

    def test_without_dev_shm(self):
        for runtime in ("crun", "runc"):
            with self.variant(runtime=runtime):
                volumes = {DATA: self.make_volume(runtime)}
                container = self.check_lifecycle(lambda: self.start_image(shm=None, runtime=runtime, volumes=volumes))
                self.assertIn(FALLBACK, container.log())
                self.assertEqual(container.stop(), 0)

    def test_restart_in_the_same_pod(self):
        # A pod's /dev/shm outlives a killed container, and the next container gets the same pids.
        shm = self.make_volume("shm")
        container = self.start_image(shm=shm).wait_until_ready()
        request("/key", b"value", "PUT")
        self.assertNotIn(FALLBACK, container.log())
        container.stop("KILL")
        self.start_image(shm=shm).wait_until_ready()
        self.assertEqual(request("/key"), b"value")

    def test_unusable_data_directory(self):
        for volumes, reason in (({}, "Read-only file system"), ({DATA: self.make_volume("root's", 0o755)}, "Permission denied")):
            with self.variant(reason=reason):
                container = self.start_image(volumes=volumes)
                self.assertEqual(container.process.wait(TIMEOUT_S), 1)
                self.assertRegex(container.log(), f"{DATA}/data.*{reason}")

    def test_profile_without_landlock(self):
        container = self.start_image(seccomp=default_seccomp(without={"landlock_create_ruleset"})).wait_until_ready()
        self.assertIn("Landlock is not available", container.log())

    def test_arguments_may_name_another_program(self):
        for program, output in (("metastorectl", "metastorectl "), ("/usr/local/bin/etcd", "etcd Version")):
            container = self.start_image(program, "--version")
            self.assertEqual(container.process.wait(TIMEOUT_S), 0, container.log())
            self.assertIn(output, container.log())

    def test_peers_are_found_through_dns(self):
        addresses = {"a.cluster.test": "127.0.0.11", "b.cluster.test": "127.0.0.12"}
        server = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        server.bind(("127.0.0.53", 53))
        thread = threading.Thread(target=serve_dns, args=(server, addresses))
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(server.sendto, b"", server.getsockname())
        volumes = {DATA: self.data}
        for name, text in (("resolv.conf", "search cluster.test\nnameserver 127.0.0.53\n"), ("cluster.key", "ab" * 32)):
            volumes[f"/etc/{name}"] = self.directory / name
            (self.directory / name).write_text(text)
            (self.directory / name).chmod(0o400)
            os.chown(self.directory / name, UID, UID)
        nodes = [self.start_image("--id", str(number), "--cluster", "http://a:9021,http://b:9021", "--listen", address,
                                  "--cluster-key-file", "/etc/cluster.key", volumes=volumes)
                 for number, address in enumerate(addresses.values(), 1)]
        for node, address in zip(nodes, addresses.values()):
            node.wait_until_ready(f"http://{address}:9121")
        nodes[0].execute("metastorectl", "--endpoints", "b:9121", "put", "/key", "value")
        self.assertEqual(request("/key", url="http://127.0.0.11:9121"), b"value")

    def test_static_pod_of_kubeadm(self):
        pki = self.make_volume("pki", 0o755)
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1".split()
        run(*new, "-subj", "/CN=etcd-ca", "-keyout", "ca.key", "-out", "ca.crt", "-addext", "keyUsage=keyCertSign", cwd=pki)
        for name in ("server", "peer", "healthcheck-client"):
            run(*new, "-subj", f"/CN={name}", "-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", f"{name}.key",
                "-out", f"{name}.crt", "-addext", "subjectAltName=IP:127.0.0.1,IP:192.0.2.11",
                "-addext", "basicConstraints=CA:FALSE", cwd=pki)
        tls = ssl.create_default_context(cafile=pki / "ca.crt")
        tls.load_cert_chain(pki / "healthcheck-client.crt", pki / "healthcheck-client.key")
        api, probes = {"url": "https://192.0.2.11:2379", "tls": tls}, "http://127.0.0.1:2381"
        volumes = {"/var/lib/etcd": self.make_volume("etcd", 0o700), PKI: pki}

        container = self.start(*KUBEADM_COMMAND, runtime="runc", volumes=volumes).wait_until_ready(probes)
        request("/livez", url=probes)
        value = self.write_megabytes(100, **api)
        os.kill(container.workers()["storaged"], 9)
        self.assertIn("revision", json.loads(request("/v3/kv/put", b'{"key":"L2E=","value":"Yg=="}', **api))["header"])
        self.assertIn("leader", container.execute("metastorectl", "status"))
        self.assertEqual(container.execute(
            "metastorectl", "--endpoints", "https://127.0.0.1:2379", "--cacert", f"{PKI}/ca.crt",
            "--cert", f"{PKI}/healthcheck-client.crt", "--key", f"{PKI}/healthcheck-client.key", "get", "/a"), "b\n")
        self.assertEqual(container.stop(), 0, container.log())

        self.start(*KUBEADM_COMMAND, runtime="runc", volumes=volumes).wait_until_ready(probes)
        self.assertEqual(request("/large/99", **api), value)
