"""Tests of how `mirror takeover --dry-run` compares etcd's flags with the target's options."""
import re

from mirror_fixture import MirrorCase

# A flag of etcd, and the options that match it.
PAIRS = {"--max-txn-ops=64": "--max-txn-ops=64", "--max-request-bytes=4000000": "--max-request-bytes=4000000",
         "--quota-backend-bytes=9000000": "--quota-backend-bytes=9000000", "--cors=http://a:1": "--cors=http://a:1",
         "--auto-compaction-retention=2": "--history=1 --history-retention=7200000ms",
         "--grpc-keepalive-min-time=7s": "--grpc-keepalive-min-time=7000ms",
         "--host-whitelist=127.0.0.1": "--allowed-hosts=127.0.0.1"}
OPTIONS = " ".join(PAIRS.values()).split()


class TakeoverOptions(MirrorCase):
    def differences(self, flags, options):
        """Returns a map from what etcd needs to what the target has."""
        self.start_beside_etcd(*options, source=flags)
        self.once()
        self.ctl("mirror", "takeover", "--dry-run", "--from", self.source.url)
        self.assertNotIn("check the target's", self.stderr)
        return dict(re.findall(r"(\S+), but the target has (--\S+)", self.stderr))

    def test_matching_options_cause_no_warning(self):
        self.assertEqual(self.differences(PAIRS, OPTIONS), {})

    def test_each_difference_is_reported_with_both_values(self):
        found = self.differences([*PAIRS, "--enable-v2"], [])
        self.assertCountEqual(found, OPTIONS)
        self.assertEqual(found["--max-txn-ops=64"], "--max-txn-ops=128")

    def test_only_a_limit_below_the_default_of_etcd_is_reported(self):
        self.assertEqual(self.differences([], ["--max-txn-ops=100", "--max-request-bytes=2M"]),
                         {"--max-txn-ops=128": "--max-txn-ops=100"})

    def test_only_root_sees_the_options(self):
        self.node, = self.start_cluster(1)
        self.enable()
        self.call("auth/user/add", "root:root-secret", name="user", password="secret")
        self.assertIn("options", self.call("admin/status", "root:root-secret"))
        self.assertNotIn("options", self.call("admin/status", "user:secret"))
