"""Tests that a copy of a node, with the same options, cannot take the place of the original."""
import shutil

from auto_fixture import AutoCase


class Clones(AutoCase):
    def start_copy(self, number):
        self.start(3, number + 3, options=[f"--name=db-{number}", f"--advertise-peer-urls={self.peer[number]}",
                                           f"--listen-peer-urls={self.peer[number + 3]}"])

    def test_copies_start_first_and_one_original_stays_down(self):
        self.start(3)
        ids = self.settle(3)
        self.crash(0, 1, 2)
        for number in range(3):
            shutil.copytree(f"{self.dir}/db-{number}", f"{self.dir}/db-{number + 3}",
                            ignore=shutil.ignore_patterns("*.sock"))
            self.start_copy(number)
        self.start(3, 0, 1)
        self.eventually(lambda: self.request(0, "PUT", "/owner", "original")[0] == 204)
        self.wait_for_log(3, "another process is running with this data directory")
        self.wait_for_log(5, "no member reaches this node at its peer URL")
        self.assertNotEqual(self.request(5, "PUT", "/owner", "copy")[0], 204)
        self.assertNotIn(f":{self.port[5]}'", str(self.members()))

        self.wipe(5)
        self.start_copy(2)
        self.assert_waits(5, "which does not lead to this node")
        self.start(3)
        self.assertEqual(self.settle(3), ids)
        self.assertEqual(self.request(2, "GET", "/owner"), (200, b"original"))
