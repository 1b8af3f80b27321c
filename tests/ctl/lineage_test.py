"""Tests that manual backups of clusters with one ID stay apart, and those of one cluster together."""
import os
import re
import shutil
import urllib.parse

from archive_fixture import ArchiveCase
from fixture import free_ports, until
from s3_exchange import KEY_ID, SECRET, listen


class Directory(ArchiveCase):
    def back_up(self, keep=2):
        return os.path.basename(self.json("backup", "-e", self.node.url, f"--backup-dir={self.store}",
                                          f"--backup-keep={keep}")[0]["file"])

    def start_alone(self):
        self.node, = self.start_cluster(1)
        self.wait_for_cluster_version(3, self.node)

    def start_empty(self):
        """Replaces the cluster with an empty one that has the same ID."""
        self.kill(self.node)
        shutil.rmtree(self.path(self.node.socket).parent)
        self.node = self.restart(self.node)
        self.wait_for_cluster_version(3, self.node)

    def rename_as_release_0_4(self, name):
        old = re.sub(r"-cli\.\w+", "-cli", name)
        self.save(old, self.load(name))
        self.remove(name)
        return old

    def test_a_cluster_prunes_and_restores_only_its_own_backups(self):
        self.start_alone()
        theirs = [self.back_up(), self.put("owner", "first") and self.back_up()]
        self.start_empty()
        ours = [self.put("owner", "second") and self.back_up() for _ in range(4)]
        self.assertCountEqual(self.stored(), theirs + ours[-2:])
        self.rejects("several clusters .* a full name")
        self.restore("--series", "-".join(theirs[-1].split("-")[1:3]))
        self.assertEqual(self.raw("get", "owner"), "first")

    def test_a_target_between_two_backups_names_the_earlier_one(self):
        self.start_alone()
        earlier, between = self.put("k") and self.back_up(), self.put("k")
        self.put("k")
        self.back_up()
        self.rejects(f"there is no archive .* restore the file .*{earlier}", f"--to-revision={between}")

    def test_the_backups_of_release_0_4_are_told_apart_by_their_content(self):
        self.start_alone()
        self.put("owner", "first")
        theirs = self.rename_as_release_0_4(self.back_up())
        self.start_empty()
        for _ in range(2):
            self.put("owner", "second")
            self.rename_as_release_0_4(self.back_up(keep=9))
        self.rejects("several clusters have written to the series")
        ours = [self.back_up() for _ in range(2)]
        self.assertCountEqual(self.stored(), [theirs, *ours])

    def test_replaced_members_share_one_set_of_backups(self):
        self.start_alone()
        cluster, = (each for each in self.node.args if each.startswith("--cluster="))
        self.put("k")
        taken = [self.rename_as_release_0_4(self.back_up()), self.back_up()]
        for number in (2, 3):
            port, peer = free_ports(2)
            cluster += f",http://127.0.0.1:{peer}"
            self.admin("member", "add", str(number), f"http://127.0.0.1:{peer}", "--learner")
            old, self.node = self.node, self.start_node(port, number, f"--id={number}", "--join", f"--node-dir={number}",
                                                        cluster)
            self.ctl("-e", self.node.url, "get", "k")  # It waits until the learner has caught up.
            self.put("k")
            self.ctl("-S", old.socket, "member", "promote", str(number))
            self.ctl("-S", old.socket, "member", "remove", str(number - 1))
            old.status()
            until(lambda wanted=number: self.local_status(self.node)["node"]["leader"] == wanted)
            revision = self.put("k")
            taken.append(self.back_up())
            self.assertCountEqual(self.stored(), taken[-2:])
            self.assertEqual(self.plan()["revision"], revision)


class Bucket(Directory):
    """The same tests with a bucket whose objects are the files in self.backups."""

    def setUp(self):
        super().setUp()
        self.store = "s3://bucket"
        self.env = {name: value for name, value in self.env.items() if not name.startswith("AWS_")}
        self.env.update(HOME=self.dir, no_proxy="*", AWS_ENDPOINT_URL=listen(self, self.serve),
                        AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET)

    def stored(self):
        return self.files()

    def serve(self, exchange):
        name, _, query = exchange.path.removeprefix("/bucket/").partition("?")
        if query:
            items = "".join(f"<Contents><Key>{key}</Key><Size>{len(self.load(key))}</Size></Contents>"
                            for key in self.stored() if key.startswith(urllib.parse.parse_qs(query)["prefix"][0]))
            exchange.reply(200, f"<ListBucketResult><IsTruncated>false</IsTruncated>{items}</ListBucketResult>".encode())
        elif exchange.command == "GET":
            exchange.reply(200, self.load(name))
        else:
            self.save(name, exchange.body) if exchange.command == "PUT" else self.remove(name)
            exchange.reply(200, b"")
