"""Short-lived certificates and revocation lists, and the steps of a CA rotation.

Clients trust a permanent root, because most of them read their CA file only once. Members trust only
the intermediate CAs, which are replaced.
"""
import datetime
import ipaddress
import os
import threading

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

PEM = serialization.Encoding.PEM
DAY_S = 86400


def in_seconds(seconds):
    return datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=seconds)


def new_key():
    return ec.generate_private_key(ec.SECP256R1())


def sign(key, common_name, seconds, issuer, is_ca=False):
    """Returns a certificate for 127.0.0.1. Without a common name it identifies no user."""
    names = {x509.NameOID.ORGANIZATION_NAME: "lifetimes", x509.NameOID.COMMON_NAME: common_name}
    subject = x509.Name([x509.NameAttribute(oid, value) for oid, value in names.items() if value])
    issuer_name, issuer_key = (issuer.certificate.subject, issuer.key) if issuer else (subject, key)
    usage = x509.KeyUsage(True, False, False, False, False, is_ca, is_ca, False, False)
    return (x509.CertificateBuilder(issuer_name, subject, key.public_key(), x509.random_serial_number())
            .not_valid_before(in_seconds(-1)).not_valid_after(in_seconds(seconds))
            .add_extension(x509.BasicConstraints(is_ca, None), True).add_extension(usage, True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key()), False)
            .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]), False)
            .sign(issuer_key, hashes.SHA256()))


class Authority:
    def __init__(self, name, issuer=None):
        self.key, self.revoked = new_key(), []
        self.certificate = sign(self.key, name, 365 * DAY_S, issuer, is_ca=True)
        self.pem = self.certificate.public_bytes(PEM)

    def revocation_list(self, seconds):
        entries = [x509.RevokedCertificateBuilder(serial, in_seconds(-1)).build() for serial in self.revoked]
        builder = x509.CertificateRevocationListBuilder(self.certificate.subject, revoked_certificates=entries)
        return builder.last_update(in_seconds(-1)).next_update(in_seconds(seconds)).sign(
            self.key, hashes.SHA256()).public_bytes(PEM)


class Pki:
    """Keeps the files in a directory. A holder's key and chain share a file, which is replaced atomically."""

    def __init__(self, directory, lifetime_s):
        os.mkdir(directory)
        os.chmod(directory, 0o755)
        self.directory, self.lifetime_s = directory, lifetime_s
        self.lock = threading.RLock()
        self.holders = {}
        self.root = Authority("root CA")
        # The test's own certificates come from this CA, so that a rotation cannot be why one is rejected.
        self.permanent = Authority("permanent CA", self.root)
        self.generation = 0
        self.issuer = Authority("CA 0", self.root)
        self.trusted = [self.permanent, self.issuer]
        self.root_file = self.write("root", self.root.pem)
        self.renew()

    def write(self, name, content):
        path = os.path.join(self.directory, name + ".pem")
        with open(path + ".new", "wb") as file:
            os.fchmod(file.fileno(), 0o644)  # Patroni may run as another user
            file.write(content)
        os.rename(path + ".new", path)
        return path

    def issue(self, name, issuer, seconds=365 * DAY_S, user=None, key=None):
        """Writes a certificate that is not renewed. Returns its path and its serial number."""
        key = key or new_key()
        certificate = sign(key, user, seconds, issuer)
        secret = key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return self.write(name, certificate.public_bytes(PEM) + issuer.pem + secret), certificate.serial_number

    def enroll(self, name, user=None):
        """Returns the path of a certificate that renew() replaces.

        The key stays the same, because programs read the file twice: for the certificate and for the key.
        """
        with self.lock:
            self.holders[name] = user, new_key()
            return self.issue(name, self.issuer, self.lifetime_s, *self.holders[name])[0]

    def renew(self):
        with self.lock:
            self.ca_file = self.write("trusted", b"".join(ca.pem for ca in self.trusted))
            self.crl_file = self.write("revoked", b"".join(ca.revocation_list(self.lifetime_s) for ca in self.trusted))
            for name, (user, key) in self.holders.items():
                self.issue(name, self.issuer, self.lifetime_s, user, key)

    def revoke(self, serial):
        with self.lock:
            self.issuer.revoked.append(serial)
            self.renew()

    def rotate(self):
        """Takes the next of the three steps of a CA rotation. The last one returns the CA that it removed."""
        with self.lock:
            removed = None
            if len(self.trusted) == 2:
                self.generation += 1
                self.trusted.append(Authority(f"CA {self.generation}", self.root))
            elif self.issuer is not self.trusted[2]:
                self.issuer = self.trusted[2]
            else:
                removed = self.trusted.pop(1)
            self.renew()
            return removed
