"""Short-lived certificates and revocation lists, and the steps of a CA rotation.

Clients trust a permanent root, because most of them read their CA file only once. Members trust only
the intermediate CAs, which are replaced.
"""
import os
import threading

from pki import DAY, Certificate, authority, joined, pem


class Pki:
    """Keeps the files in a directory. A holder's key and chain share a file, which is replaced atomically."""

    def __init__(self, directory, lifetime_s):
        os.mkdir(directory)
        os.chmod(directory, 0o755)
        self.directory, self.lifetime_s = directory, lifetime_s
        self.lock = threading.RLock()
        self.holders, self.revoked = {}, {}
        self.root = authority(name="root CA")
        # The test's own certificates come from this CA, so that a rotation cannot be why one is rejected.
        self.permanent = authority(self.root, "permanent CA")
        self.generation = 0
        self.issuer = authority(self.root, "CA 0")
        self.trusted = [self.permanent, self.issuer]
        self.root_file = self.write("root", self.root.pem)
        self.renew()

    def write(self, name, content):
        path = os.path.join(self.directory, name + ".pem")
        with open(path + ".new", "w", encoding="ascii") as file:
            os.fchmod(file.fileno(), 0o644)  # Patroni may run as another user
            file.write(content)
        os.rename(path + ".new", path)
        return path

    def issue(self, name, issuer, seconds=365 * DAY, user="", key=None):
        """Writes a certificate that is not renewed, and returns it. Without a user it has no common name."""
        certificate = Certificate(issuer, user, life=(-1, seconds), key=key)
        certificate.path = self.write(name, joined(certificate, issuer, certificate.key_pem()))
        return certificate

    def enroll(self, name, user=""):
        """Returns the path of a certificate that renew() replaces.

        The key stays the same, because programs read the file twice: for the certificate and for the key.
        """
        with self.lock:
            certificate = self.issue(name, self.issuer, self.lifetime_s, user)
            self.holders[name] = user, certificate.key
            return certificate.path

    def renew(self):
        with self.lock:
            lists = [ca.revoke(*self.revoked.get(ca, []), life=(-1, self.lifetime_s)) for ca in self.trusted]
            self.crl_file = self.write("revoked", "".join(pem("X509 CRL", each) for each in lists))
            self.ca_file = self.write("trusted", joined(*self.trusted))
            for name, (user, key) in self.holders.items():
                self.issue(name, self.issuer, self.lifetime_s, user, key)

    def revoke(self, certificate):
        with self.lock:
            self.revoked.setdefault(self.issuer, []).append(certificate)
            self.renew()

    def rotate(self):
        """Takes the next of the three steps of a CA rotation. The last one returns the CA that it removed."""
        with self.lock:
            removed = None
            if len(self.trusted) == 2:
                self.generation += 1
                self.trusted.append(authority(self.root, f"CA {self.generation}"))
            elif self.issuer is not self.trusted[2]:
                self.issuer = self.trusted[2]
            else:
                removed = self.trusted.pop(1)
            self.renew()
            return removed
