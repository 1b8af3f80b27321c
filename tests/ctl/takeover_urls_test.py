"""Tests of --takeover-client-urls."""
import os
import signal
import socket

from fixture import USAGE, free_ports, until
from listeners_test import ListenerCase


def is_open(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


class TakeoverUrls(ListenerCase):
    def test_addresses_are_bound_once_the_cluster_is_promoted_and_they_are_free(self):
        busy, free = free_ports(2)
        urls = f"http://0.0.0.0:{busy},http://localhost:{free},https://localhost:{free}"
        own, = free_ports(1)
        self.env["METASTORE_ENDPOINTS"] = f"127.0.0.1:{own}"
        options = (f"--listen-client-urls=http://127.0.0.1:{own}", f"--takeover-client-urls={urls}", "--auto-tls",
                   "--api-workers=2")

        def log():
            return os.pread(node.log.fileno(), 1 << 24, 0).decode()

        def assert_served():
            until(lambda: is_open(busy) and is_open(free))
            for url in urls.split(","):
                self.assertEqual(self.get(url, "/k", self.trust()), (200, "v"))

        def assert_closed():
            # The supervisor's timers run while it waits to restart a worker.
            restart_api_workers()
            self.assertEqual(self.raw("get", "/k"), "v")
            self.assertFalse(is_open(busy) or is_open(free))

        def api_workers():
            return {worker["name"]: self.worker("data/1", worker["name"])
                    for worker in self.local_status("data/1")["workers"] if worker["name"].startswith("apid")}

        def restart_api_workers():
            for name, pid in api_workers().items():
                os.kill(pid, signal.SIGKILL)
                until(lambda: self.worker("data/1", name) != pid)

        node = self.start(*options)
        self.wait_for_cluster_version(3, "data/1")
        self.ctl("put", "/k", "v")
        self.ctl("mirror", "demote")
        assert_closed()
        with socket.create_server(("127.0.0.1", busy)):
            self.ctl("mirror", "promote")
            until(lambda: is_open(free))
            self.assertRegex(log(), f"waiting for a takeover address.*{busy}")
        for pid in api_workers().values():  # The other worker must serve alone.
            os.kill(pid, signal.SIGSTOP)
            assert_served()
            os.kill(pid, signal.SIGCONT)
        self.assertRegex(log(), f"listening on a takeover address.*{busy}")
        self.assertIn(f"http://0.0.0.0:{busy}", self.listeners()["clients"])

        self.kill(node)
        node = self.start(*options)
        assert_served()
        self.ctl("mirror", "demote")
        restart_api_workers()
        assert_served()
        self.kill(node)
        node = self.start(*options)
        assert_closed()

    def test_invalid_urls_are_rejected(self):
        for url, text in (("unix:///a", "IP address"), ("http://db.example:1", "IP address"),
                          ("https://[::1]:1", "means TLS")):
            self.execute(*self.command(f"--takeover-client-urls={url}"), status=USAGE)
            self.assertIn(text, self.stderr)
