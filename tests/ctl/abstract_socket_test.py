"""The admin socket on a volume that cannot hold it is no easier to reach than a socket file."""
import os
import pathlib
import subprocess

from fixture import CTL, FAILED, UNAVAILABLE, Case, free_ports, isolate, until

OTHER_PID_NAMESPACE = "unshare", "--pid", "--fork", "--kill-child", "--mount-proc"

setUpModule = isolate


class AbstractSocket(Case):
    def setUp(self):
        super().setUp()
        self.volume = pathlib.Path(self.dir, "volume")
        self.volume.mkdir()
        self.path = self.volume / "admin.sock"

    def start(self, *wrapper):
        port, peer_port = free_ports(2)
        return self.start_server(*wrapper, *self.node_command(
            f"--port={port}", f"--cluster=http://127.0.0.1:{peer_port}", "--id=1", f"--data-dir={self.dir}/data",
            f"--admin-socket={self.path}", f"--audit-log={self.dir}/audit.log"))

    def use_up_inodes(self):
        subprocess.run(["mount", "-t", "tmpfs", "-o", "nr_inodes=1", "none", self.volume], check=True)
        self.addCleanup(subprocess.run, ["umount", "-l", self.volume], check=True)

    def check_denied(self, *wrapper):
        done = subprocess.run([*wrapper, CTL, "-S", self.path, "backup", f"{self.dir}/copy"], capture_output=True,
                              env=self.env, check=False)
        self.assertIn(done.returncode, (FAILED, UNAVAILABLE), done.stderr)
        until(lambda: '"Connect"' in pathlib.Path(self.dir, "audit.log").read_text(), "the denial")

    def test_a_container_cannot_reach_a_node_on_the_host(self):
        self.use_up_inodes()
        self.start()
        self.ctl("-S", self.path, "log-level", "info")
        self.check_denied(*OTHER_PID_NAMESPACE)

    def test_a_node_in_a_container_is_reached_only_from_it(self):
        self.use_up_inodes()
        container = self.start(*OTHER_PID_NAMESPACE)
        self.execute("nsenter", f"--pid=/proc/{container.pid}/ns/pid_for_children",
                     f"--mount=/proc/{container.pid}/ns/mnt", CTL, "-S", self.path, "log-level", "info")
        self.check_denied()

    def test_a_socket_file_is_reached_from_any_container_that_has_it(self):
        self.start()
        self.execute(*OTHER_PID_NAMESPACE, CTL, "-S", self.path, "log-level", "info")

    def test_denials_cannot_fill_the_audit_log(self):
        self.use_up_inodes()
        node = self.start()
        volume = os.stat(self.volume)
        self.execute(*OTHER_PID_NAMESPACE, "/usr/bin/python3", "-c", f"""if True:
            import socket
            for _ in range(5000):
                with socket.socket(socket.AF_UNIX) as link:
                    link.connect("\\0metastore/{volume.st_dev:x}/{volume.st_ino:x}/admin.sock")
                    link.shutdown(socket.SHUT_WR)  # An admitted connection would otherwise stay open.
                    assert b"permission denied" in link.recv(100)""")
        self.assertEqual(node.stop(), 0)
        self.assertIn(pathlib.Path(self.dir, "audit.log").read_text().count('"Connect"'), range(100, 1000))

    def test_a_note_that_was_not_written_out_does_not_block_the_start(self):
        self.path.touch()
        self.start()
        self.ctl("-S", self.path, "log-level", "info")
