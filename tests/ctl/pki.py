"""Issues certificates and revocation lists, including kinds that certificate libraries no longer create."""
import base64
import secrets
import time
from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa

DAY = 86400
SERVER, CLIENT = x509.ExtendedKeyUsageOID.SERVER_AUTH, x509.ExtendedKeyUsageOID.CLIENT_AUTH
ANY = x509.ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE


def der(tag, *parts):
    body = b"".join(parts)
    size = len(body).to_bytes(4, "big").lstrip(b"\0")
    return bytes([tag]) + (bytes([len(body)]) if len(body) < 128 else bytes([128 + len(size)]) + size) + body


def sequence(*parts):
    return der(0x30, *parts)


def integer(value):
    return der(2, value.to_bytes(value.bit_length() // 8 + 1, "big"))


def oid(dotted):
    first, second, *rest = map(int, dotted.split("."))
    return der(6, bytes([40 * first + second]), *(
        bytes([arc >> shift & 127 | 128 * (shift > 0) for shift in (21, 14, 7, 0) if arc >> shift or not shift])
        for arc in rest))


def moment(offset_s):
    return der(0x17, time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + offset_s)).encode())


def pem(label, data):
    text = base64.b64encode(data).decode()
    lines = [text[at:at + 64] for at in range(0, len(text), 64)]
    return "\n".join([f"-----BEGIN {label}-----", *lines, f"-----END {label}-----", ""])


def signed(key, digest, make_body):
    """Signs the structure that make_body() builds around the identifier of the algorithm."""
    function = hashes.SHA1() if digest == "sha1" else hashes.SHA256()
    if isinstance(key, ed25519.Ed25519PrivateKey):
        algorithm, arguments = oid("1.3.101.112"), ()
    elif isinstance(key, ec.EllipticCurvePrivateKey):
        algorithm = oid("1.2.840.10045.4.1" if digest == "sha1" else "1.2.840.10045.4.3.2")
        arguments = (ec.ECDSA(function),)
    elif digest == "pss":
        sha256 = sequence(oid("2.16.840.1.101.3.4.2.1"), der(5))
        algorithm = oid("1.2.840.113549.1.1.10") + sequence(
            der(0xa0, sha256), der(0xa1, sequence(oid("1.2.840.113549.1.1.8"), sha256)), der(0xa2, integer(32)))
        arguments = padding.PSS(padding.MGF1(function), 32), function
    else:
        algorithm = oid("1.2.840.113549.1.1.5" if digest == "sha1" else "1.2.840.113549.1.1.11") + der(5)
        arguments = padding.PKCS1v15(), function
    body = make_body(sequence(algorithm))
    return sequence(body, sequence(algorithm), der(3, b"\0", key.sign(body, *arguments)))


def rsa_key(bits):
    return rsa.generate_private_key(65537, bits)


def key_usage(*names):
    return x509.KeyUsage(**{name: name in names for name in (
        "digital_signature content_commitment key_encipherment data_encipherment key_agreement key_cert_sign "
        "crl_sign encipher_only decipher_only").split()})


def general_name(host):
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        return x509.DNSName(host)


class Certificate:
    """A certificate and its key. `life` is in seconds from now. Without an issuer, it is self-signed."""

    def __init__(self, issuer=None, name="node", hosts=("127.0.0.1",), usages=(SERVER, CLIENT), extensions=(),
                 critical=(), life=(-DAY, 365 * DAY), key=None, digest="sha256", serial=None, version=3):
        self.key = key or ec.generate_private_key(ec.SECP256R1())
        self.name = sequence(der(0x31, sequence(oid("2.5.4.3"), der(0x0c, name.encode())))) if name else sequence()
        self.serial = secrets.randbits(64) | 1 << 64 if serial is None else serial
        issuer = issuer or self
        extensions = [*extensions, *([x509.ExtendedKeyUsage(usages)] if usages else []),
                      *([x509.SubjectAlternativeName(map(general_name, hosts))] if hosts else [])]
        encoded = [sequence(oid(each.oid.dotted_string), der(1, b"\xff") * (each in critical),
                            der(4, each.public_bytes())) for each in [*extensions, *critical]]
        public_key = self.key.public_key().public_bytes(serialization.Encoding.DER,
                                                        serialization.PublicFormat.SubjectPublicKeyInfo)
        self.pem = pem("CERTIFICATE", signed(issuer.key, digest, lambda algorithm: sequence(
            der(0xa0, integer(2)) * (version == 3), integer(self.serial), algorithm, issuer.name,
            sequence(*map(moment, life)), self.name, public_key,
            der(0xa3, sequence(*encoded)) * (version == 3 and bool(encoded)))))

    def key_der(self, form="PKCS8"):
        return self.key.private_bytes(serialization.Encoding.DER, getattr(serialization.PrivateFormat, form),
                                      serialization.NoEncryption())

    def key_pem(self):
        return pem("PRIVATE KEY", self.key_der())

    def revoke(self, *certificates, life=(-DAY, 365 * DAY)):
        """Returns a revocation list in DER format."""
        entries = [sequence(integer(each.serial), moment(-DAY)) for each in certificates]
        return signed(self.key, "sha256", lambda algorithm: sequence(
            integer(1), algorithm, self.name, *map(moment, life), sequence(*entries) * bool(entries)))


def authority(issuer=None, name="CA", path_length=None, critical=None, usages=(), **options):
    critical = [x509.BasicConstraints(True, path_length)] if critical is None else critical
    return Certificate(issuer, name, hosts=(), usages=usages, critical=critical, **options)


def joined(*parts):
    """Returns the content of a file that consists of certificates and text."""
    return "".join(getattr(part, "pem", part) for part in parts)
