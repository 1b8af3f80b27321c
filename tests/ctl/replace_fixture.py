"""Runs `member replace`, and starts the new node as the command says."""
import os
import tempfile

from fixture import CTL, NODE, ApiCase, free_ports, until

# The command lines that `member replace` offers.
WITH_ID, WITH_NAME, AS_ETCD = "metastore --id", "metastore --name", "etcd --name"


class ReplaceCase(ApiCase):
    def begin(self, size):
        """Starts the members db1, db2 and so on. self.node is the first."""
        self.nodes = self.start_cluster(size, "--leader-priority=7", "--request-timeout=30s",
                                        each=[[f"--name=db{n}", f"--zone=z{n}"] for n in range(1, size + 1)])
        self.node = self.nodes[0]
        self.wait_for_cluster_version(3, self.node.socket)
        self.expected = [(f"db{n}", f"z{n}", 7, "voter") for n in range(1, size + 1)]
        self.settle()
        self.ctl("put", "/key", "kept")

    def members(self):
        return self.status()["members"]

    def ids(self):
        return [str(member["id"]) for member in self.members()]

    def settle(self):
        until(lambda: self.status()["health"]["state"] == "healthy" and self.expected == sorted(
            (m["name"], m["zone"] or "", m["leader_priority"], m["role"]) for m in self.members()))

    def lose(self, node):
        self.kill(node)
        until(lambda: any(member["reachability"] == "unreachable" for member in self.members()))

    def new_url(self):
        return f"http://127.0.0.1:{free_ports(1)[0]}"

    def errors(self, process):
        return os.pread(process.log.fileno(), 1 << 20, 0).decode()

    def replace(self, *args, style=WITH_ID):
        """Starts the command, and waits until it has printed the command line of the new node."""
        command = self.spawn(CTL, "member", "replace", *args)
        while style not in (line := command.line()):
            self.assertTrue(line, self.errors(command))
        command.advice = line.split()
        return command

    def start_as_told(self, command):
        variables = [word for word in command.advice if word.startswith("METASTORE_")]
        program, *options = command.advice[len(variables):]
        directory, (port,) = tempfile.mkdtemp(dir=self.dir), free_ports(1)
        if program == "etcd":
            peer, url = options[-1].rpartition("=")[2], f"http://127.0.0.1:{port}"
            variables += [f"METASTORE_MEMORY_DIR={directory}", "METASTORE_MEMORY_LIMIT=512M"]
            usual = (os.path.dirname(NODE) + "/compat/etcd", f"--data-dir={directory}/data",
                     f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", "--heartbeat-interval=20",
                     f"--listen-client-urls={url}", f"--advertise-client-urls={url}", "--election-timeout=500")
        else:
            usual = self.node_command(f"--port={port}", f"--node-dir={directory}/data", f"--memory-dir={directory}")
        node = self.start_server("env", *variables, *usual, *options)
        node.url, node.socket = f"127.0.0.1:{port}", f"{directory}/data/admin.sock"
        return node

    def finish(self, *commands):
        """Starts the new node, and checks that the commands succeed and that the members are as before."""
        node = self.start_as_told(commands[0])
        for command in commands:
            self.assertEqual(command.status(), 0, self.errors(command))
        self.settle()
        self.assertEqual(self.raw("-e", node.url, "get", "/key"), "kept")
        return node

    def assert_rejected(self, text, *args):
        before = self.ids()
        self.ctl("member", *args, status=1)
        self.assertIn(text, self.stderr)
        self.assertEqual(self.ids(), before)
