"""The order of keys and changes of users in a standby. `make test-slow` runs these tests."""
import subprocess

from fixture import CTL, FAILED, needs_etcd, until
from mirror_fixture import MirrorCase


class Authentication(MirrorCase):
    """A key that the source had only with authentication is never readable without it."""

    def start(self, is_etcd):
        self.start_pair()
        self.wait_for_cluster_version(2, self.source.socket)
        self.url = self.start_etcd(f"--data-dir={self.source.pid}.etcd") if is_etcd else self.source.url
        for line in ("user add root:r", "role add root", "user grant-role root root", "user add reader:x",
                     "role add all", "role grant-permission all read  --prefix", "user grant-role reader all"):
            self.ctl("-e", self.url, *line.split(" "))

    def change(self, *calls):
        """Makes the calls at the source as root, with as little time between them as possible."""
        self.execute("sh", "-ec", ";".join(f"{CTL} -e {self.url} --user=root:r {call}" for call in calls))

    def each_source(self, scenario):
        for is_etcd in False, True:
            with self.subTest(is_etcd=is_etcd):
                self.start(is_etcd)
                scenario()

    def may_read(self, *login):
        return subprocess.run([CTL, *login, "get", "/secret"], env=self.env, capture_output=True).returncode == 0

    def assert_never_readable(self, *login):
        """Tries to read /secret with the login until it has arrived."""
        until(lambda: self.assertFalse(self.may_read(*login)) or self.may_read("--user=root:r"))
        self.assertFalse(self.may_read(*login))

    @needs_etcd
    def test_authentication_is_enabled_first(self):
        def scenario():
            self.follow("--from-user=root:r", "--user=root:r", source=self.url)
            self.change("auth enable", "put /secret v")
            self.assert_never_readable()
        self.each_source(scenario)

    @needs_etcd
    def test_a_mirror_that_cannot_enable_it_copies_nothing(self):
        for options, status in (((), FAILED), (("--from-user=reader:x", "--user=reader:x"), FAILED)):
            def scenario():
                mirror = self.follow(*options, source=self.url)
                self.change("auth enable", "put /secret v")
                self.assertEqual(mirror.status(), status)
                self.once(*options, source=self.url, status=status)
                self.assertEqual(self.raw("list"), "")
            self.each_source(scenario)

    def test_a_deleted_user_sees_no_later_key(self):
        self.start(is_etcd=False)
        self.change("auth enable")
        self.follow("--from-user=root:r", "--user=root:r")
        self.change("user delete reader", "put /secret v")
        self.assert_never_readable("--user=reader:x")

    def test_a_mirror_that_logs_in_with_a_certificate_copies_the_password_of_root(self):
        self.execute("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=root",
                     "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "root.key", "-out", "root.pem")
        self.start(is_etcd=False)
        self.change("auth enable", "put /secret v")
        self.node, = self.start_cluster(1, "--tls-cert=root.pem", "--tls-key=root.key", "--tls-client-ca=root.pem")
        tls = "--cacert=root.pem", "--cert=root.pem", "--key=root.key"
        self.once(*tls, "--from-user=root:r")
        self.change("user passwd root --new-user-password=new")
        self.once(*tls, "--from-user=root:new")
        self.ctl(*tls, "--user=root:r", "get", "/secret", status=FAILED)
        self.assertEqual(self.raw(*tls, "--user=root:new", "get", "/secret"), "v")
