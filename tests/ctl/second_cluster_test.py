"""The nodes of one list must not serve as two clusters, nor acknowledge a write that only one of them has."""
from auto_fixture import DeclaredCase

OTHER_CLUSTER = (503, b"another cluster runs on a node in this member's list\n")


class SecondCluster(DeclaredCase):
    def readiness(self, number):
        return self.request(number, "GET", "/readyz")

    def test_an_empty_node_waits_for_former_nodes_and_two_clusters_are_not_ready(self):
        self.start(3)
        self.settle(3)
        self.assertEqual(self.request(0, "PUT", "/owner", "old")[0], 204)
        self.crash(1, 2)
        self.wipe(0)
        self.start(1)
        self.assert_waits(0, f"{self.peer[1]} is on the second line")

        self.largest = 1
        self.declare(1, 0)
        self.settle(1)
        self.declare(3, 0)
        self.start(3, 1)
        self.wait_for_log(1, "a listed node belongs to another cluster")
        self.assertEqual(self.readiness(0)[0], 200, "a member without a leader has stopped a healthy cluster")

        self.start(3)
        self.eventually(lambda: all(self.readiness(number) == OTHER_CLUSTER for number in range(3)))
        self.assertEqual(self.request(1, "GET", "/owner"), (200, b"old"))
        self.assertIn(b'metastore_outage{reason="other_cluster"} 1', self.request(1, "GET", "/metrics")[1])

        self.wipe(0)
        self.start(3)
        self.settle(3)
        self.assertEqual(self.request(0, "GET", "/owner"), (200, b"old"))

    def test_a_new_cluster_serves_once_a_majority_has_joined(self):
        self.start(1)
        self.settle(1)
        self.crash(0)
        self.start(3, 0)  # This is the state right after a bootstrap.
        self.eventually(lambda: self.readiness(0) == (503, b"catching up\n") and "became leader" in self.log(0))
        self.assertNotEqual(self.request(0, "PUT", "/early", "x", timeout=1)[0], 204)
        self.start(3, 1)
        self.settle(2)
        self.assertEqual(self.request(0, "PUT", "/key", "x")[0], 204)

    def test_an_empty_cluster_that_has_shrunk_does_not_wait_for_its_former_list(self):
        self.start(2)
        ids = self.settle(2)
        self.eventually(lambda: self.call(0, "cluster/member/remove", ID=ids[1]))
        self.crash(1)
        self.stop(0)
        self.start(2, 0)
        self.settle(1)
