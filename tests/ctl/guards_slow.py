"""No rate limit or flood guard may fail or disconnect etcd's Go client, however fast it works."""
import json
import os

from fixture import CTL, ApiCase

CLIENT = os.path.join(os.path.dirname(CTL), "tests", "ctl", "guards_client")


class Guards(ApiCase):
    def check(self, user="", password=""):
        client = self.spawn(CLIENT, self.node.url, user, password)
        for line in iter(client.line, ""):
            result = json.loads(line)
            with self.subTest(result["name"]):
                self.assertEqual((result["errors"], result["reconnections"]), ({}, 0))
        self.assertEqual(client.status(), 0, os.pread(client.log.fileno(), 4096, 0))

    def test_without_authentication(self):
        self.node, = self.start_cluster(1, "--memory-limit=4G")
        self.check()

    def test_with_authentication(self):
        self.node, = self.start_cluster(1, "--memory-limit=4G")
        self.enable()
        self.check("root", "root-secret")
