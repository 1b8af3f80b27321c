"""Two restores of one file have the same cluster ID, but their members do not mix."""
import os

from fixture import ApiCase, free_ports, until


class SecondRestore(ApiCase):
    def setUp(self):
        super().setUp()
        self.ports = free_ports(6)
        self.peers = "--cluster=" + ",".join(f"http://127.0.0.1:{port}" for port in self.ports[3:])

    def options(self, number, directory):
        return f"--id={number}", f"--data-dir={self.dir}/{directory}", self.peers

    def start(self, number, directory):
        return self.start_node(self.ports[number - 1], f"{self.dir}/{directory}/{number}",
                               *self.options(number, directory))

    def test_a_member_of_an_earlier_restore_does_not_mix_with_a_later_one(self):
        source, = self.start_cluster(1)
        self.ctl("put", "/k", "backed up")
        self.ctl("backup", "file")
        self.kill(source)
        for directory, numbers in ("earlier", (1, 2, 3)), ("later", (1, 2)):
            for number in numbers:
                self.ctl("restore", "file", *self.options(number, directory))
            nodes = [self.start(number, directory) for number in numbers]
            self.ctl("-e", nodes[-1].url, "put", "/k", directory)
            if directory == "earlier":
                for node in nodes:
                    self.kill(node)
        earlier = self.start(3, "earlier")
        until(lambda: "different data directory" in self.log_of(earlier) + self.log_of(nodes[0]))
        self.assertEqual(self.local_status(earlier)["node"]["leader"], 0)
        self.assertEqual(self.raw("-e", nodes[0].url, "get", "/k"), "later")

    def log_of(self, node):
        return str(os.pread(node.log.fileno(), 1 << 24, 0))
