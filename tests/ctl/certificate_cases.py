"""The cases of certificate_table_test.py. When run, prints the table of deploy/docs/certificates.md.

A result is the set of roles in which a certificate is accepted: c as a client's, s as a server's by the command-line
client, and p as a peer's.
"""
import dataclasses
from ipaddress import ip_address, ip_network

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed25519

from pki import ANY, CLIENT, DAY, SERVER, Certificate, authority, joined, key_usage, pem, rsa_key

ALL, NONE = "csp", ""
EXPIRED, FUTURE = (-2 * DAY, -DAY), (DAY, 2 * DAY)
ROOT = authority()
NETSCAPE_TYPE = "2.16.840.1.113730.1.1"


@dataclasses.dataclass
class Row:
    title: str
    chain: list  # The certificate file.
    trust: list = (ROOT,)  # The CA file.
    etcd: str = ALL
    ours: str = None  # If it differs from etcd's result.
    reason: str = ""  # Part of the message for each rejection.
    key: str = None  # The key file, if it is not the first certificate's key in PKCS #8.
    crl: bytes = None
    host: str = None  # The host in the URLs, if it is not 127.0.0.1.
    dialing: Certificate = None  # The certificate for --peer-client-cert-file.
    flags: dict = dataclasses.field(default_factory=dict)  # More flags, by role.
    roles: str = ALL  # The roles to which the case applies.

    def __post_init__(self):
        self.ours = self.etcd if self.ours is None else self.ours
        self.pkcs8 = next(part for part in self.chain if isinstance(part, Certificate)).key_pem()


def leaf(issuer=ROOT, **options):
    return Certificate(issuer, **options)


def raw(oid, value):
    return x509.UnrecognizedExtension(x509.ObjectIdentifier(oid), value)


def under(title, ca, options=(), **row):
    """A case in which the trusted `ca` signs the certificate."""
    return Row(title, [leaf(ca, **dict(options))], [ca], **row)


def via(title, intermediate, **row):
    return Row(title, [leaf(intermediate), intermediate], **row)


def usages():
    wrong = "extended key usage"
    yield Row("no usage extensions", [leaf(usages=())])
    yield Row("key usage without `digitalSignature`", [leaf(critical=[key_usage("key_encipherment")])])
    yield Row('extended key usage "any"', [leaf(usages=[ANY])])
    yield via('a CA with extended key usage "any"', authority(ROOT, "sub", usages=[ANY]))
    yield Row("Netscape type `server`", [leaf(extensions=[raw(NETSCAPE_TYPE, b"\3\2\6\x40")])])
    yield Row("`CA:TRUE` in the certificate", [leaf(critical=[x509.BasicConstraints(True, None)])])
    yield Row("only `serverAuth`", [leaf(usages=[SERVER])], etcd="s", reason=wrong)
    yield via("a CA with only `serverAuth`", authority(ROOT, "sub", usages=[SERVER]), etcd="s", reason=wrong)
    yield Row("only `clientAuth`", [leaf(usages=[CLIENT])], etcd="c", reason=wrong)
    yield Row("an empty extended key usage", [leaf(usages=(), extensions=[raw("2.5.29.37", b"\x30\0")])], ours=NONE,
              reason=wrong)
    yield Row("only `codeSigning`", [leaf(usages=[x509.ExtendedKeyUsageOID.CODE_SIGNING])], etcd=NONE, reason=wrong)
    unknown = raw("1.2.3.4", b"\5\0")
    yield Row("an unknown critical extension", [leaf(critical=[unknown])], etcd=NONE, reason="critical extension")


def names():
    for title, name, host in [("`*.etcd`", "*.etcd", "a.etcd"), ("an underscore", "a_b.etcd", "a_b.etcd"),
                              ("an underscore under a wildcard", "*.x_y.etcd", "a_b.x_y.etcd"),
                              ("uppercase", "A.Etcd", "a.ETCD"), ("a final dot in the URL", "a.etcd", "a.etcd.")]:
        yield Row(title, [leaf(hosts=[name])], host=host)
    yield Row("an empty subject", [leaf(name="")])
    for title, name, host in [("another host", "b.etcd", "a.etcd"), ("a partial wildcard", "a*.x.etcd", "ab.x.etcd"),
                              ("a wildcard for two labels", "*.etcd", "a.b.etcd"),
                              ("a final dot in the certificate", "a.etcd.", "a.etcd"),
                              ("another IP address", "127.0.0.9", None)]:
        yield Row(title, [leaf(hosts=[name])], host=host, etcd="c", reason="not valid for|hostname mismatch")
    yield Row("the host only as the common name", [leaf(name="a.etcd", hosts=())], host="a.etcd", etcd="c", ours="cs",
              reason="not valid for")
    yield Row("version 1", [leaf(version=1)], etcd="c", reason="not valid for|hostname mismatch")


def authorities():
    namesake, sub = authority(), authority(ROOT, "sub")
    lower = authority(sub, "lower")
    policy = x509.CertificatePolicies([x509.PolicyInformation(x509.ObjectIdentifier("1.2.3.4"), None)])
    yield Row("two CAs with one name and no key identifiers", [leaf()], [namesake, ROOT, authority()])
    yield Row("two intermediates with one name", [leaf(sub), authority(ROOT, "sub"), sub])
    yield Row("an expired and a renewed copy of the CA", [leaf()], [authority(key=ROOT.key, life=EXPIRED), ROOT])
    old_id = x509.AuthorityKeyIdentifier(b"old", None, None)
    yield under("a CA renewed with another key identifier", authority(extensions=[x509.SubjectKeyIdentifier(b"new")]),
                {"extensions": [old_id]})
    yield Row("the same subject as the CA", [leaf(name="CA")])
    yield via("a new CA signed by the old one of the same name", authority(ROOT))
    yield Row("a misordered chain", [leaf(lower), ROOT, sub, lower])
    yield Row("unrelated and expired certificates in the chain",
              [leaf(sub), authority(name="other"), authority(ROOT, "sub", key=sub.key, life=EXPIRED), sub])
    yield Row("an intermediate cross-signed by an unknown root",
              [leaf(sub), authority(authority(name="other"), "sub", key=sub.key), sub])
    yield under("only the intermediate in the CA file", sub)
    yield Row("the intermediate only in the CA file", [leaf(sub)], [ROOT, sub])
    pinned, alone = leaf(), Certificate()
    yield Row("the certificate itself in the CA file", [pinned], [pinned])
    yield Row("a self-signed certificate as its own CA", [alone], [alone])
    yield under("a version 1 root", authority(version=1))
    yield Row("serial number 0", [leaf(serial=0)])
    yield Row("500 CAs", [leaf()], [*(authority(name=f"{n:050}", key=namesake.key) for n in range(500)), ROOT])

    short = authority(path_length=0)
    yield via("an exceeded path length", authority(short, "sub"), trust=[short], etcd=NONE, reason="path length")
    successor = authority(short, extensions=[old_id, x509.SubjectKeyIdentifier(b"new")])
    yield via("a path length exceeded only by a CA's new key (RFC 5280)", successor, trust=[short], etcd=NONE, ours=ALL)
    strict = authority(ROOT, "sub", extensions=[x509.PolicyConstraints(0, None), policy])
    yield Row("a required policy", [leaf(strict, extensions=[policy]), strict])
    yield via("a missing required policy", strict, etcd=NONE, reason="explicit policy")
    unknown, no_ca = "add the CA to the CA file", "not a CA"
    yield Row("another CA with the trusted name", [leaf(namesake), namesake], etcd=NONE, reason=unknown)
    yield Row("a self-signed certificate with the trusted name", [Certificate(name="CA")], etcd=NONE, reason=unknown)
    yield Row("a missing intermediate", [leaf(sub)], etcd=NONE, reason=unknown)
    yield via("an ordinary certificate as the issuer", leaf(name="sub"), etcd=NONE, reason=no_ca)
    yield via("a version 1 intermediate", authority(ROOT, "sub", version=1), etcd=NONE, reason=no_ca)
    yield under("a root without basic constraints", authority(critical=[]), etcd=NONE, reason=no_ca)
    yield under("a CA without `keyCertSign`", authority(extensions=[key_usage("crl_sign")]), etcd=NONE, reason=no_ca)
    for title, hint in [("`keyCertSign`", key_usage("key_cert_sign")),
                        ("Netscape type `sslCA`", raw(NETSCAPE_TYPE, b"\3\2\2\4"))]:
        yield under(f"a root with only {title}", authority(critical=[], extensions=[hint]), etcd=NONE, ours=ALL)
        yield under(f"a trusted ordinary certificate with {title} as the issuer", leaf(name="sub", extensions=[hint]),
                    etcd=NONE, reason=no_ca)
    yield Row("expired", [leaf(life=EXPIRED)], etcd=NONE, reason="renew it")
    yield Row("not yet valid", [leaf(life=FUTURE)], etcd=NONE, reason="correct the clock")
    yield under("an expired CA", authority(life=EXPIRED), etcd=NONE, reason="renew it")


def name_constraints():
    def limited(*permitted, excluded=None):
        return authority(extensions=[x509.NameConstraints(permitted or None, excluded)])

    def with_uri(uri):
        names = [x509.IPAddress(ip_address("127.0.0.1")), x509.UniformResourceIdentifier(uri)]
        return {"hosts": (), "extensions": [x509.SubjectAlternativeName(names)]}

    loopback, other = (x509.IPAddress(ip_network(net)) for net in ("127.0.0.0/8", "10.0.0.0/8"))
    domain, uris = x509.DNSName("ok.etcd"), limited(x509.UniformResourceIdentifier("ok.etcd"))
    violated = {"etcd": NONE, "reason": "name constraints"}
    stricter = violated | {"etcd": ALL, "ours": NONE}
    yield under("violated only by the common name", limited(loopback, domain), {"name": "jane.doe"})
    yield under("a wildcard beside an excluded host", limited(excluded=[domain]), {"hosts": ["127.0.0.1", "*.x.etcd"]})
    yield under("a permitted URI", uris, with_uri("spiffe://ok.etcd/a@b"))
    yield under("violated", limited(other), **violated)
    yield under("violated with the subject of the CA", limited(other), {"name": "CA"}, **violated)
    yield under("a wildcard that covers an excluded host", limited(excluded=[x509.DNSName("db.ok.etcd")]),
                {"hosts": ["127.0.0.1", "*.ok.etcd"]}, **violated)
    yield under("a URI with the permitted host as its user", uris, with_uri("spiffe://ok.etcd:x@bad.etcd/a"), **violated)
    yield under("a URI below the permitted host (RFC 5280)", uris, with_uri("spiffe://a.ok.etcd/a"), **stricter)
    subject = x509.DirectoryName(x509.Name.from_rfc4514_string("O=other"))
    yield under("a subject outside a non-critical constraint (RFC 5280)", limited(subject), **stricter)
    for title, ca, name, host, ours in [
            ("a permitted host", limited(domain), "a.ok.etcd", "a.ok.etcd", "cs"),
            ("a host that is not permitted", limited(domain), "a.nok.etcd", "a.nok.etcd", "c"),
            ("an excluded host", limited(excluded=[domain]), "*.ok.etcd", "a.ok.etcd", "c")]:
        yield under(f"{title} only as the common name", ca, {"name": name, "hosts": ()}, host=host, etcd="c", ours=ours,
                    reason="not valid for|name constraints")


def keys_and_files():
    rsa, plain = rsa_key(2048), leaf()
    rsa_leaf = leaf(key=rsa)
    for title, key in [("P-384", ec.generate_private_key(ec.SECP384R1())),
                       ("P-521", ec.generate_private_key(ec.SECP521R1())),
                       ("Ed25519", ed25519.Ed25519PrivateKey.generate()), ("RSA 2048", rsa)]:
        yield under(title, authority(key=key), {"key": key})
    yield under("RSA-PSS signatures", authority(key=rsa), {"digest": "pss"})
    old_root = authority(key=rsa, digest="sha1")
    yield Row("a root that signed itself with SHA-1", [leaf(old_root), old_root], [old_root])
    yield under("a SHA-1 signature", old_root, {"digest": "sha1"}, etcd=NONE, reason="reissue it with SHA-256")
    yield Row("unneeded weak CAs in the chain",
              [plain, authority(old_root, key=ROOT.key, digest="sha1"), authority(name="other", key=rsa_key(1024))])
    yield via("an intermediate with a SHA-1 signature", authority(old_root, "sub", digest="sha1"), trust=[old_root],
              etcd=NONE, reason="reissue it with SHA-256")
    yield Row("RSA 1024", [leaf(key=rsa_key(1024))], ours=NONE, reason="at least 2048 bits")
    yield under("a CA with RSA 1024", authority(key=rsa_key(1024)), ours=NONE, reason="at least 2048 bits")
    yield Row("a PKCS #1 key", [rsa_leaf], key=pem("RSA PRIVATE KEY", rsa_leaf.key_der("TraditionalOpenSSL")))
    yield Row("a SEC 1 key after its parameters", [plain], key=pem("EC PARAMETERS", bytes.fromhex(
        "06082a8648ce3d030107")) + pem("EC PRIVATE KEY", plain.key_der("TraditionalOpenSSL")))
    yield Row("a PKCS #8 key labeled as PKCS #1", [rsa_leaf], key=pem("RSA PRIVATE KEY", rsa_leaf.key_der()))
    yield Row("a PKCS #1 key labeled as PKCS #8", [rsa_leaf],
              key=pem("PRIVATE KEY", rsa_leaf.key_der("TraditionalOpenSSL")))
    yield Row("key and certificate in one file", [plain.key_pem(), plain], key=joined(plain, plain.key_pem()))

    def untidy(text):
        return f"Bag Attributes\n  name: x\n\n{text}# end".replace("\n", " \r\n")

    yield Row("CRLF and text around PEM blocks", [untidy(""), "\n", plain, untidy(ROOT.pem)], [untidy(ROOT.pem)],
              key=untidy(plain.key_pem()))


def revocation():
    good, sub = leaf(), authority(ROOT, "sub")
    lower, second = authority(sub, "lower"), authority(name="second")
    revoked = {"roles": "cp", "etcd": NONE, "reason": "certificate revoked"}
    yield Row("a list that revokes another certificate", [good], crl=ROOT.revoke(leaf()), roles="cp")
    yield Row("an empty, expired list", [good], crl=ROOT.revoke(life=EXPIRED), roles="cp")
    yield Row("revoked in DER", [good], crl=ROOT.revoke(good), **revoked)
    yield Row("revoked in PEM", [good], crl=pem("X509 CRL", ROOT.revoke(good)).encode(), **revoked)
    yield Row("revoked by an expired list", [good], crl=ROOT.revoke(good, life=EXPIRED), **revoked)
    yield Row("revoked by another CA's list", [good], crl=second.revoke(good), **revoked)
    yield via("a revoked intermediate", sub, crl=ROOT.revoke(sub), **revoked)
    yield Row("a revoked intermediate above the trusted one", [leaf(lower), lower, sub], [lower],
              crl=ROOT.revoke(sub), **revoked)
    only_here = revoked | {"etcd": ALL, "ours": NONE}
    yield Row("a revoked intermediate that is only in the CA file", [leaf(sub)], [ROOT, sub], crl=ROOT.revoke(sub),
              **only_here)
    yield Row("a revoked intermediate above another in the CA file", [leaf(lower)], [lower, sub, ROOT],
              crl=ROOT.revoke(sub), **only_here)
    yield Row("a short serial number that another CA has revoked", [leaf(serial=2)],
              crl=second.revoke(leaf(second, serial=2)), roles="cp", etcd=NONE, ours=ALL)


def options():
    def allowing(title, certificate, names, **row):
        return Row(title, [certificate], roles="c", flags={"c": [f"--client-cert-allowed-hostname={names}"]}, **row)

    def peers(title, *flags, certificate=leaf(usages=[SERVER]), **row):
        return Row(title, [certificate], roles="p", flags={"p": flags}, **row)

    unlisted = {"etcd": NONE, "reason": "none of the allowed names"}
    yield allowing("an allowed client host name", leaf(hosts=["*.app"]), "x.other,a.app")
    yield allowing("an allowed client address", leaf(), "127.0.0.1")
    yield allowing("an allowed client host name only as the common name", leaf(name="a.app"), "a.app", **unlisted)
    yield allowing("a client name below an allowed `*.app`", leaf(hosts=["a.app"]), "*.app", **unlisted)
    yield peers("a separate peer client certificate", dialing=leaf(usages=[CLIENT]))
    yield peers("peer client certificates without hosts", dialing=leaf(usages=[CLIENT], hosts=()))
    elsewhere = leaf(usages=[CLIENT], hosts=["127.0.0.9"])
    yield peers("a peer client certificate for another host", dialing=elsewhere, etcd=NONE, reason="not valid for")
    yield peers("`--peer-skip-client-san-verification`", "--experimental-peer-skip-client-san-verification",
                dialing=elsewhere)
    yield peers("an allowed peer name", "--peer-cert-allowed-cn=node", certificate=leaf())
    yield peers("a peer name that is not allowed", "--peer-cert-allowed-cn=other", certificate=leaf(), **unlisted)
    yield peers("an allowed peer common name only as a host", "--peer-cert-allowed-cn=a.etcd",
                certificate=leaf(hosts=["127.0.0.1", "a.etcd"]), **unlisted)
    yield peers("an allowed peer host only as the common name", "--peer-cert-allowed-hostname=node", certificate=leaf(),
                **unlisted)
    yield peers("`--peer-auto-tls` with a certificate", "--peer-auto-tls", certificate=leaf())
    yield peers("`--peer-auto-tls` with an untrusted certificate", "--peer-auto-tls", certificate=Certificate(),
                etcd=NONE, reason="trusted CA")
    yield peers("`--peer-auto-tls` with only a CA file", "--peer-auto-tls", "--peer-cert-file=", "--peer-key-file=")
    yield peers("peer certificates from the system's CAs", "--peer-trusted-ca-file=", "--peer-client-cert-auth=false",
                certificate=leaf())
    yield peers("peers with only `serverAuth` that do not verify each other", "--peer-trusted-ca-file=",
                "--peer-client-cert-auth=false", ours=NONE, reason="both for a peer")


TOPICS = {"Usage": list(usages()), "Names": list(names()), "Chains": list(authorities()),
          "Name constraints": list(name_constraints()), "Keys and files": list(keys_and_files()),
          "Revocation": list(revocation()), "Options": list(options())}


def table():
    """Returns the cases in which metastore differs from etcd."""
    def cell(row, result):
        accepted = [word for word in ("client", "server", "peer") if word[0] in result and word[0] in row.roles]
        return "yes" if len(accepted) == len(row.roles) else ", ".join(accepted) or "no"

    lines = ["| Topic | Cases | etcd 3.5 | metastore |", "|---|---|---|---|"]
    for topic, rows in TOPICS.items():
        groups = {}
        for row in rows:
            groups.setdefault((cell(row, row.etcd), cell(row, row.ours)), []).append(row.title)
        for (etcd, ours), titles in groups.items():
            if ours != etcd:
                lines.append(f"| {topic} | {'; '.join(titles)} | {etcd} | {ours} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print(table(), end="")
