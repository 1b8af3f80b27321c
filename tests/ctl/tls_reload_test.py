"""Tests that a reload of the TLS files never makes things worse, and the expiry metric."""
import http.client
import os
import re
import ssl
import time
from ipaddress import ip_network

from cryptography import x509

from fixture import FAILED, TIMEOUT_S, Case, free_ports, until
from pki import CLIENT, DAY, SERVER, Certificate, authority, joined, key_usage, pem, rsa_key

EXPIRED, FUTURE = (-2 * DAY, -DAY), (DAY, 2 * DAY)


class Reload(Case):
    def setUp(self):
        super().setUp()
        self.ca = authority()
        self.good = Certificate(self.ca)
        self.files = {name: self.chain(self.good) for name in ("server", "peer", "dialing", "client")}
        self.files |= {"ca": self.ca.pem, "peer-ca": self.ca.pem, "crl": self.crl(), "peer-crl": self.crl()}
        self.write(self.files)

    def start(self, *options):
        self.port, peer_port = free_ports(2)
        self.node = self.start_node(
            self.port, "data/1", "--id=1", f"--cluster=https://127.0.0.1:{peer_port}", "--data-dir=data",
            "--tls-cert=server", "--tls-key=server",
            "--tls-client-ca=ca", "--tls-client-crl=crl", "--peer-tls-cert=peer", "--peer-tls-key=peer",
            "--peer-tls-client-cert=dialing", "--peer-tls-client-key=dialing", "--peer-tls-ca=peer-ca",
            "--peer-tls-crl=peer-crl", *options)

    def chain(self, *certificates):
        return joined(*certificates, certificates[0].key_pem())

    def crl(self, *revoked):
        return pem("X509 CRL", self.ca.revoke(*revoked))

    def write(self, files):
        for name, text in files.items():
            with open(f"{self.dir}/next", "w") as file:
                file.write(text)
            os.replace(f"{self.dir}/next", f"{self.dir}/{name}")

    def reload(self, files, status=0):
        self.write(files)
        self.ctl("-S", "data/1/admin.sock", "reload", status=status)

    def log(self):
        return os.pread(self.node.log.fileno(), 1 << 20, 0).decode()

    def connect(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=self.ca.pem)
        context.load_cert_chain(f"{self.dir}/client")
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=TIMEOUT_S, context=context)
        self.addCleanup(connection.close)
        return connection

    def metrics(self, connection=None):
        connection = connection or self.connect()
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()

    def serves(self, certificate):
        connection = self.connect()
        self.metrics(connection)
        return int(connection.sock.getpeercert()["serialNumber"], 16) == certificate.serial

    def days_left(self, option):
        return round((int(re.search(rf'option="{option}"}} (\d+)', self.metrics())[1]) - time.time()) / DAY)

    def test_files_that_fail_a_handshake_are_rejected(self):
        def issue(**options):
            return self.chain(Certificate(self.ca, **options))

        old_sub, weak_sub = authority(self.ca, "sub", life=EXPIRED), authority(self.ca, "sub", digest="sha1")
        cases = [(name, issue(**options), reason) for name in ("server", "peer", "dialing") for options, reason in [
            ({"life": FUTURE}, "not yet valid"), ({"life": EXPIRED}, "has expired"), ({"digest": "sha1"}, "SHA-1"),
            ({"usages": [SERVER if name == "dialing" else CLIENT]}, "extended key usage")]]
        cases += [(name, issue(hosts=["other"]), "not valid for the host") for name in ("server", "peer", "dialing")]
        cases += [("server", self.chain(Certificate(old_sub), old_sub), "has expired"),
                  ("server", self.chain(self.good, *[self.ca] * 500), "excessive message size"),
                  ("server", issue(extensions=[key_usage("key_agreement")]), "TLS 1.2"),
                  ("server", self.chain(Certificate(weak_sub), weak_sub), "weak key or signature"),
                  *[("ca", ca.pem, "every CA") for ca in (authority(life=EXPIRED), authority(life=FUTURE),
                                                          authority(key=rsa_key(1024)), self.good)],
                  ("ca", self.ca.pem[:200], "cannot load"), ("ca", self.ca.pem + "--", "cannot load"),
                  ("crl", self.crl() + self.crl()[:15], "cannot load"),
                  ("peer", self.chain(Certificate(authority())), "trusted CA"),
                  ("peer-ca", authority().pem, "trusted CA"), ("peer-crl", self.crl(self.good), "revoked")]
        self.start()
        for name, text, reason in cases:
            with self.subTest(file=name, reason=reason):
                self.reload({name: text}, status=FAILED)
                self.assertIn(reason, self.stderr)
                self.assertTrue(self.serves(self.good))
            self.write({name: self.files[name]})
        self.assertNotIn("connections may fail", self.log())

    def test_a_certificate_keeps_its_intermediate(self):
        sub, elsewhere = authority(self.ca, "sub"), authority(name="other")
        server = Certificate(sub)
        self.start()
        self.reload({"server": self.chain(Certificate(elsewhere))})  # Only the clients need to know a root.
        self.reload({"server": self.chain(server, sub)})
        for chain in [server], [server, authority(self.ca, "sub")]:
            self.reload({"server": self.chain(*chain)}, status=FAILED)
            self.assertIn("append that CA", self.stderr)
            self.assertTrue(self.serves(server))
        self.reload({"server": self.files["server"]})
        self.assertNotIn("connections may fail", self.log())

    def test_a_certificate_is_loaded_when_it_becomes_valid(self):
        self.start()
        early = Certificate(self.ca, life=(3, DAY))
        self.write({"server": self.chain(early)})
        until(lambda: self.serves(early), pause_s=0.2)  # Every handshake until then succeeds too.

    def test_a_node_starts_with_a_bad_certificate_and_accepts_any_other(self):
        self.write({"server": self.chain(Certificate(self.ca, life=EXPIRED))})
        self.start()
        self.assertRegex(self.log(), "connections may fail.*has expired")
        self.reload({"ca": authority(life=EXPIRED).pem}, status=FAILED)
        self.assertIn("every CA", self.stderr)
        self.reload({"ca": self.ca.pem, "server": self.chain(Certificate(self.ca, life=FUTURE))})
        self.reload({"server": self.files["server"]})
        self.assertTrue(self.serves(self.good))

    def test_a_file_of_1000_cas_works(self):
        self.start()
        many = joined(*(authority(name=f"{n:060}", key=self.good.key) for n in range(1000)), self.ca)
        renewed = Certificate(self.ca)
        self.write({"ca": many, "server": self.chain(renewed)})
        until(lambda: self.serves(renewed), pause_s=0.2)

    def test_an_open_connection_lasts_exactly_as_long_as_a_new_one_would_be_accepted(self):
        upper = authority(self.ca, "upper")
        lower = authority(upper, "lower")
        self.write({"client": self.chain(Certificate(lower), lower), "ca": lower.pem})
        self.start()
        connection = self.connect()
        for trusted in [lower], [upper], [authority(self.ca, "upper", key=upper.key)], [lower, upper]:
            self.reload({"ca": joined(*trusted)})
            self.metrics(connection)
        self.assertNotIn("closing a TLS connection", self.log())
        self.reload({"crl": self.crl(upper)})
        until(lambda: re.search("closing a TLS connection.*certificate revoked", self.log()))
        self.assertRaises(OSError, self.metrics, connection)

    def test_a_new_constraint_of_the_same_ca_applies_to_open_connections(self):
        self.start()
        connection = self.connect()
        self.metrics(connection)
        limit = x509.NameConstraints(None, [x509.IPAddress(ip_network("127.0.0.0/8"))])
        self.reload({"ca": authority(key=self.ca.key, extensions=[limit]).pem})
        until(lambda: re.search("closing a TLS connection.*name constraints", self.log()))
        self.assertRaises(OSError, self.metrics, connection)

    def test_a_client_loses_its_connection_with_its_allowed_name(self):
        self.write({"config": "tls-client-allowed-names = other, CN=node\n"})
        self.start("--config=config")
        connection = self.connect()
        self.metrics(connection)
        self.reload({"config": "tls-client-allowed-names = other, SAN=node\n"})
        until(lambda: re.search("closing a TLS connection.*allowed names", self.log()))
        self.assertRaises(OSError, self.metrics, connection)

    def test_a_rejected_client_is_told_why(self):
        self.write({"client": self.chain(Certificate(self.ca, life=EXPIRED))})
        self.start()
        connection = self.connect()
        connection.connect()
        self.assertRaisesRegex(ssl.SSLError, "CERTIFICATE_EXPIRED", connection.sock.recv, 1)

    def test_expiry_ignores_what_has_been_replaced(self):
        old = authority(name="old", life=EXPIRED)
        self.write({"ca": joined(old, self.ca), "server": self.chain(self.good, old),
                    "dialing": self.chain(Certificate(self.ca, life=(-DAY, 100 * DAY)))})
        self.start()
        self.assertEqual([self.days_left(option) for option in ("tls-client-ca", "tls-cert", "peer-tls-client-cert")],
                         [365, 365, 100])
        self.assertNotRegex(self.log(), "has expired|expires soon")
        self.reload({"ca": joined(authority(life=(-DAY, 2 * DAY)), self.ca)})
        self.assertEqual(self.days_left("tls-client-ca"), 2)
        self.reload({"ca": joined(authority(life=(-DAY, 3)), self.ca)})
        until(lambda: self.days_left("tls-client-ca") == 365, pause_s=0.2)
