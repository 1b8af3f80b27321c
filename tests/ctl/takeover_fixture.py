"""Functions that run `metastorectl mirror takeover`, and observe its two clusters."""
import concurrent.futures

from fixture import CONDITION, b64, free_ports
from mirror_fixture import MirrorCase


class TakeoverCase(MirrorCase):
    def take_over(self, *args, source=None, **options):
        """Returns the last state that the command has printed, if any."""
        lines = self.json("mirror", "takeover", "--from", source or self.source.url, *args, **options)
        return lines[-1]["state"] if lines else None

    def assert_fails(self, pattern, *args, status=CONDITION, **options):
        self.take_over(*args, status=status, **options)
        self.assertRegex(self.stderr, pattern)

    def start_two_clusters(self):
        """Replaces the target by two single nodes with the same cluster ID, and returns the second one."""
        nodes = [self.start_node(port, f"{self.dir}/{port}/1", f"--data-dir={self.dir}/{port}") for port in free_ports(2)]
        self.wait_for_cluster_version(3, *(node.socket for node in nodes))
        self.assertEqual(*(self.post(node, "maintenance/status")["header"]["cluster_id"] for node in nodes))
        self.node, self.env["METASTORE_ENDPOINTS"] = nodes[0], nodes[0].url
        return nodes[1]

    def assert_writable(self, writable):
        """Checks that only the given one of the two clusters, or none, accepts writes."""
        for node in self.source, self.node:
            code = self.execute("curl", "-sS", "--noproxy", "*", "-o/dev/null", "-w%{http_code}",
                                f"{node.url}/v3/kv/put", "-d", f'{{"key": "{b64("/written")}"}}')
            self.assertEqual(code == "200", node is writable, f"{node.args[0]}: {code}")

    def stop_command(self):
        return "--", "sh", "-c", f"kill -KILL {self.source.pid}"

    def drain(self, *args):
        """Starts a takeover, which then waits for etcd to stop."""
        takeover = self.start_mirror("takeover", *args)
        self.expect(takeover, "stop all members")
        return takeover

    def etcdctl(self, *args):
        return self.execute("etcdctl", "--endpoints", self.source.url, *args)

    def start_three_members(self):
        ports = free_ports(6)
        clients, peers = ([f"http://127.0.0.1:{port}" for port in part] for part in (ports[:3], ports[3:]))
        cluster = ",".join(f"{number}={peer}" for number, peer in enumerate(peers))

        def start(number):
            return self.start_server(
                "etcd", f"--name={number}", f"--initial-cluster={cluster}", "--heartbeat-interval=20",
                f"--listen-client-urls={clients[number]}", f"--advertise-client-urls={clients[number]}",
                f"--listen-peer-urls={peers[number]}", f"--initial-advertise-peer-urls={peers[number]}",
                "--election-timeout=300")

        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            members = list(pool.map(start, range(3)))
        for member, client, peer in zip(members, clients, peers):
            member.url, member.socket, member.peer_url = client, None, peer
        self.source = members[0]
        self.node, = self.start_cluster(1)
        return members
