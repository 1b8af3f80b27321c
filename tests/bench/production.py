"""A cluster as it runs in production: three nodes, mutual TLS everywhere, and a disk that syncs slowly."""
import os
import ssl
import subprocess

from servers import Etcd


class Certificates:
    """A CA, and one ECDSA certificate that all servers, peers and clients use."""

    def __init__(self, directory):
        self.dir = directory
        self.ca, self.cert, self.key = (os.path.join(directory, name) for name in ("ca.crt", "tls.crt", "tls.key"))
        ca_key = os.path.join(directory, "ca.key")
        self.request("-subj", "/CN=ca", "-keyout", ca_key, "-out", self.ca)
        self.request("-subj", "/CN=bench", "-keyout", self.key, "-out", self.cert, "-CA", self.ca, "-CAkey", ca_key,
                     "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1")

    @staticmethod
    def request(*options):
        subprocess.run(["openssl", "req", "-x509", "-noenc", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                        *options], check=True, capture_output=True)

    def require(self, node):
        """Makes a node that has not been started use mutual TLS with its clients and its peers."""
        node.tls = ssl.create_default_context(cafile=self.ca)
        node.tls.load_cert_chain(self.cert, self.key)
        if isinstance(node, Etcd):
            for side in ("", "peer-"):
                node.options += [f"--{side}cert-file={self.cert}", f"--{side}key-file={self.key}",
                                 f"--{side}trusted-ca-file={self.ca}", f"--{side}client-cert-auth"]
        else:
            node.options += [f"--tls-cert={self.cert}", f"--tls-key={self.key}", f"--tls-client-ca={self.ca}",
                             f"--peer-tls-cert={self.cert}", f"--peer-tls-key={self.key}", f"--peer-tls-ca={self.ca}"]


def configure(cluster, certificates, build, sync_ms):
    """Configures a cluster that has not been started. Returns the options that the Go client then needs."""
    for node in cluster.nodes:
        certificates.require(node)
        node.launcher = [os.path.join(build, "tests/bench/slow_sync"), str(sync_ms)]
    return {"tls": certificates.dir}
