"""A majority that restarts at new addresses must find each other through --initial-cluster."""
import shutil

from auto_fixture import AutoCase
from fixture import NODE


class NewAddresses(AutoCase):
    prefix = "db"

    def start_member(self, number, addresses, style):
        """Starts member number % 3 on the directory db-NUMBER. `addresses` are indexes into self.peer."""
        pairs = ",".join(f"{self.prefix}-{member}={self.peer[address]}" for member, address in enumerate(addresses))
        own, client = self.peer[addresses[number % 3]], f"http://127.0.0.1:{self.port[number]}"
        with open(f"{self.dir}/list", "w") as file:
            file.write(pairs + "\n")
        options = {
            "etcd": ["etcd", f"--initial-cluster={pairs}", f"--listen-peer-urls={own}",
                     f"--initial-advertise-peer-urls={own}", f"--advertise-client-urls={client}"],
            "names": [f"--initial-cluster={pairs}"],
            "file": ["--auto-membership", f"--initial-cluster={self.dir}/list", f"--advertise-peer-urls={own}"],
        }[style]
        self.launch(number, NODE, *options, f"--name={self.prefix}-{number % 3}", f"--data-dir=db-{number}",
                    f"--listen-client-urls={client}", "--heartbeat-interval=50", "--election-timeout=500")

    def create(self, style):
        self.env["METASTORE_MEMORY_DIR"] = self.dir
        for number in range(3):
            self.start_member(number, (0, 1, 2), style)
        ids = self.settle(3)
        self.assertEqual(self.request(0, "PUT", "/owner", "original")[0], 204)
        self.crash(0, 1, 2)
        return ids

    def restart_at(self, style, addresses):
        for number in range(3):
            self.start_member(number, addresses, style)
        self.eventually(lambda: all(self.request(n, "GET", "/owner") == (200, b"original") for n in range(3)))

    def move(self, style, addresses):
        ids = self.create(style)
        self.restart_at(style, addresses)
        return ids

    def test_two_move_with_etcds_flags_and_are_updated(self):
        ids = self.move("etcd", (3, 4, 2))
        for number in 0, 1:
            self.assertTrue(self.call(2, "cluster/member/update", ID=ids[number], peerURLs=[self.peer[number + 3]]))
        self.eventually(lambda: all(set(self.members(number)) == set(self.peer[2:5]) for number in range(3)))

    def test_all_trade_addresses_that_only_the_list_has(self):
        self.move("names", (1, 2, 0))

    def test_all_move_and_the_list_has_other_names(self):
        """The same holds for --cluster once ids differ from positions."""
        self.create("names")
        self.prefix = "renamed"
        self.restart_at("names", (3, 4, 5))

    def test_all_move_with_a_list_file(self):
        self.move("file", (3, 4, 5))

    def test_a_copy_at_a_former_address_gets_no_vote(self):
        ids = self.create("names")
        shutil.copytree(f"{self.dir}/db-2", f"{self.dir}/db-5", ignore=shutil.ignore_patterns("*.sock"))
        self.restart_at("names", (0, 1, 3))
        self.assertTrue(self.call(0, "cluster/member/update", ID=ids[2], peerURLs=[self.peer[3]]))
        self.eventually(lambda: self.peer[3] in self.members(1))
        self.stop(1)
        self.eventually(lambda: self.request(2, "PUT", "/owner", "moved")[0] == 204)
        self.crash(0, 2)
        self.start_member(1, (0, 1, 3), "names")
        self.start_member(5, (0, 1, 2), "names")
        self.eventually(lambda: "no member reaches this node" in self.log(5) or "became leader" in self.log(1))
        self.start_member(0, (0, 1, 3), "names")
        self.eventually(lambda: self.request(0, "GET", "/readyz")[0] == 200)
        self.assertEqual(self.request(0, "GET", "/owner"), (200, b"moved"))

    def test_copies_with_their_own_list_get_no_quorum_beside_the_originals(self):
        self.create("names")
        for number in range(3):
            shutil.copytree(f"{self.dir}/db-{number}", f"{self.dir}/db-{number + 3}",
                            ignore=shutil.ignore_patterns("*.sock"))
            self.start_member(number, (0, 1, 2), "names")
        self.settle(3)
        for number in range(3, 6):
            self.start_member(number, (3, 4, 5), "names")
        for number in range(3, 6):
            self.wait_for_log(number, "another process is running with this data directory")
        self.assertNotEqual(self.request(3, "PUT", "/owner", "copy", timeout=3)[0], 204)
        self.assertEqual(self.request(0, "GET", "/owner"), (200, b"original"))
