"""Runs the commands of deploy/docs/authentication.md, and compares their output with the guide."""
import os
import pathlib
import re
import shlex
import unittest

from fixture import CTL, Case, free_ports, needs_etcd

GUIDE = pathlib.Path(__file__).parents[2] / "deploy/docs/authentication.md"
# The guide is tested up to this heading.
END = "\n## Identifying a user\n"

# gRPC for Python sends a token only over TLS. The node's own certificate names no user.
PYTHON_CLIENT = """
import sys, etcd3
client = etcd3.client("127.0.0.1", int(sys.argv[1]), ca_cert="ca.crt", cert_cert="node.crt", cert_key="node.key",
                      user="alice", password=open("alice.password").read().strip())
print(client.get("/app/greeting")[0].decode())
"""


@needs_etcd
class Guide(Case):
    def start_metastore(self, *options):
        node = self.start_server(*self.node_command(f"--port={self.port}",
                                                    f"--cluster=http://127.0.0.1:{self.peer_port}", *options))
        socket, = pathlib.Path(self.dir).glob("*/1/admin.sock")
        self.wait_for_cluster_version(2, socket)
        return node

    def run_transcript(self, transcript):
        """Runs the commands of one block. Variables are passed to the next block through a file."""
        lines = transcript.replace("9121", str(self.port)).splitlines()
        commands = [line[2:] for line in lines if line.startswith("$ ")]
        script = "\n".join(["set -a", ". ./variables", *commands, "export -p >variables"])
        self.assertEqual(self.execute("bash", "-ec", script).splitlines(),
                         [line for line in lines if not line.startswith("$ ")])

    def test_commands_print_what_the_guide_shows(self):
        self.port, self.peer_port = free_ports(2)
        self.env.update(METASTORE_ENDPOINTS=f"127.0.0.1:{self.port}", no_proxy="*", ETCDCTL_API="3",
                        PATH=os.path.dirname(CTL) + os.pathsep + self.env["PATH"])
        pathlib.Path(self.dir, "variables").touch()
        blocks = re.findall(r"```(\w+)\n(.*?)```", GUIDE.read_text(encoding="utf-8").split(END)[0], re.S)
        self.assertEqual([kind for kind, _ in blocks], ["console"] * 4 + ["sh", "console"])
        node = self.start_metastore()
        for kind, text in blocks:
            if kind == "console":
                self.run_transcript(text)
            else:
                self.assertEqual(node.stop(), 0)
                node = self.start_metastore(*shlex.split(text)[1:])
        self.assertEqual(self.execute("/usr/bin/python3", "-c", PYTHON_CLIENT, str(self.port)), "hello\n")


if __name__ == "__main__":
    unittest.main()
