"""Zones and leader priorities in a real cluster."""
import pathlib
import subprocess

from fixture import CTL, Case, until


class Zones(Case):
    def placements(self, node):
        return [(member["zone"], member["leader_priority"]) for member in self.local_status(node)["members"]]

    def survival(self, node):
        return {zone["name"]: zone["survives_loss"] for zone in self.local_status(node)["health"]["zones"]}

    def leader(self, node):
        return self.local_status(node)["node"]["leader"]

    def test_options_take_effect_and_follow_reloads(self):
        settings = pathlib.Path(self.dir, "metastore.ini")
        settings.write_text("zone = c\nleader-priority = 9\n")
        first, second, third = self.start_cluster(
            3, each=[["--zone=a", "--leader-priority=0"], ["--zone=b"], [f"--config={settings}"]])
        until(lambda: self.placements(first) == [("a", 0), ("b", 1), ("c", 9)])
        until(lambda: self.leader(first) == 3 and self.survival(first) == {"a": True, "b": True, "c": True})
        until(lambda: all(len(member["round_trips"]) == 2 for member in self.json("status")[0]["members"]))
        text = self.ctl("status")
        for pattern in r"ZONE +PRIORITY\n", r"\nb +1 +1 +\d +(yes|no)\n", r"ROUND TRIP \(ms\) +to 1 +to 2 +to 3\n":
            self.assertRegex(text, pattern)
        rejected = subprocess.run((CTL, "-S", third.socket, "leader", "transfer", "1"), capture_output=True, text=True)
        self.assertNotEqual(rejected.returncode, 0)
        self.assertIn("member 1 has leader priority 0", rejected.stderr)

        settings.write_text("zone = b\nleader-priority = 9\n")
        self.ctl("-S", third.socket, "reload")
        until(lambda: self.survival(first) == {"a": True, "b": False})

        # The membership remembers a member that is down, even across a restart of the one that is asked.
        self.assertEqual(third.stop(), 0)
        until(lambda: self.leader(first) == 2)
        for node in second, first:
            self.assertEqual(node.stop(), 0)
        self.restart(first)
        until(lambda: self.placements(first) == [("a", 0), ("b", 1), ("b", 9)])

    def test_arbiter_keeps_either_of_two_sites_available(self):
        east, west, arbiter = self.start_cluster(3, each=[
            ["--zone=east", "--leader-priority=2"], ["--zone=west"], ["--zone=arbiter", "--leader-priority=0"]])
        until(lambda: self.leader(arbiter) == 1 and list(self.survival(arbiter).values()) == [True] * 3)
        self.kill(west)
        self.ctl("--endpoints", east.url, "put", "/without-west", "1")

        # Only the arbiter has that write now. It must lead until the other site has caught up.
        self.kill(east)
        west = self.restart(west)
        until(lambda: self.leader(west) == 2)
        self.assertEqual(self.raw("--endpoints", west.url, "get", "/without-west"), "1")
        self.ctl("--endpoints", west.url, "put", "/without-east", "2")

        east = self.restart(east)
        until(lambda: self.leader(east) == 1)
        self.kill(arbiter)
        self.assertEqual(self.raw("--endpoints", east.url, "get", "/without-east"), "2")
        self.ctl("--endpoints", east.url, "put", "/without-arbiter", "3")

    def test_single_member_with_priority_0_leads(self):
        self.env.update(METASTORE_ZONE="a", METASTORE_LEADER_PRIORITY="0")
        node, = self.start_cluster(1)
        until(lambda: self.survival(node) == {"a": False})
        self.assertEqual(node.stop(), 0)
        self.env.pop("METASTORE_ZONE")
        self.restart(node)
        self.ctl("put", "/a", "1")
        until(lambda: self.placements(node) == [(None, 0)])
