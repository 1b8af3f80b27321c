"""A cluster whose nodes are started one by one, at peer URLs and on directories that a test chooses."""
import os
import secrets
import shutil
import subprocess

from fixture import CTL, TIMEOUT_S, Case, free_ports, until


class SiteCase(Case):
    def setUp(self):
        super().setUp()
        self.ports = free_ports(24)
        self.urls = [self.new_url() for _ in range(5)]
        self.write_key("key")

    def new_url(self):
        return f"http://127.0.0.1:{self.ports.pop()}"

    def write_key(self, name):
        with open(os.open(f"{self.dir}/{name}", os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write(secrets.token_hex(32) + "\n")

    def options(self, directory, number, urls):
        return f"--node-dir={directory}", f"--id={number}", f"--cluster={','.join(urls)}"

    def start(self, directory, number, urls, *options, key="key"):
        return self.start_node(self.ports.pop(), directory, *self.options(directory, number, urls),
                               f"--cluster-key-file={key}", *options)

    def start_all(self, size, *options):
        """Starts a cluster, and waits until each member knows all others."""
        nodes = [self.start(f"n{number}", number, self.urls[:size], *options) for number in range(1, size + 1)]
        for node in nodes:
            until(lambda node=node: self.writes(node), "a write")
        self.await_healthy(*nodes)
        return nodes

    def attempt(self, node, *args):
        return subprocess.run((CTL, "-e", node.url, *args), capture_output=True, text=True, env=self.env,
                              cwd=self.dir, timeout=TIMEOUT_S, check=False)

    def writes(self, node, key="/probe"):
        return self.attempt(node, "--timeout=2", "put", key, "written").returncode == 0

    def summary(self, node):
        return self.local_status(node)["health"]["summary"]

    def await_healthy(self, *nodes):
        until(lambda: all(self.summary(node).startswith("healthy") for node in nodes), "a healthy cluster")

    def leader_first(self, nodes):
        leader = until(lambda: self.local_status(nodes[0])["node"]["leader"], "a leader")
        return sorted(nodes, key=lambda node: self.id_of(node) != leader)

    def id_of(self, node):
        return int(next(word for word in reversed(node.args) if word.startswith("--id=")).removeprefix("--id="))

    def causes(self, node):
        return [event["cause"] for event in self.json("-S", node.socket, "events")[0]["events"]]

    def copy_dir(self, source, target):
        shutil.copytree(f"{self.dir}/{source}", f"{self.dir}/{target}", ignore=shutil.ignore_patterns("*.sock"))
