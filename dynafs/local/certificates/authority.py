"""A private certificate authority that issues server certificates."""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import NamedTuple, Self

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

#: Browsers refuse much longer lifetimes.
LIFETIME = timedelta(days=365)
#: An authority outlives any wrong clock.
AUTHORITY_FROM = datetime(1970, 1, 1, tzinfo=UTC)
#: This date means "no expiry" (RFC 5280 section 4.1.2.5).
AUTHORITY_UNTIL = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
#: Allows for clients whose clock is behind.
BACKDATE = timedelta(days=1)
LOOPBACK_HOSTS = ("localhost", "127.0.0.1", "::1")


class KeyPair(NamedTuple):
    """A certificate with its private key."""

    key: ec.EllipticCurvePrivateKey
    certificate: x509.Certificate

    @classmethod
    def from_pem(cls, data: bytes) -> Self:
        """Parse `pem`. Raises ValueError."""
        key = load_pem_private_key(data, None)
        certificate = x509.load_pem_x509_certificate(data)
        if not isinstance(key, ec.EllipticCurvePrivateKey) or key.public_key() != certificate.public_key():
            raise ValueError("the key does not match the certificate")
        return cls(key, certificate)

    @property
    def key_pem(self) -> bytes:
        """The private key."""
        return self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())

    @property
    def certificate_pem(self) -> bytes:
        """The certificate."""
        return self.certificate.public_bytes(Encoding.PEM)

    @property
    def pem(self) -> bytes:
        """Both in one file, which can be replaced atomically."""
        return self.key_pem + self.certificate_pem


def new_authority() -> KeyPair:
    """Return a self-signed authority with a new key."""
    return authority_of(ec.generate_private_key(ec.SECP256R1()))


def authority_of(key: ec.EllipticCurvePrivateKey) -> KeyPair:
    """Return the authority that has a key. Its name is unique, because trust stores look authorities up by name."""
    name = _name(f"dynafs CA {x509.SubjectKeyIdentifier.from_public_key(key.public_key()).digest[:6].hex()}")
    builder = _builder(name, name, key, is_authority=True)
    return KeyPair(key, builder.not_valid_before(AUTHORITY_FROM).not_valid_after(AUTHORITY_UNTIL).sign(key, SHA256()))


def issue(authority: KeyPair, hosts: Iterable[str], now: datetime) -> KeyPair:
    """Return a server certificate for host names and IP addresses."""
    key = ec.generate_private_key(ec.SECP256R1())
    builder = (
        _builder(_name("dynafs node"), authority.certificate.subject, key, is_authority=False)
        .not_valid_before(now - BACKDATE)
        .not_valid_after(now + LIFETIME)
        .add_extension(alternative_names(hosts), critical=False)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key()), critical=False)
    )
    return KeyPair(key, builder.sign(authority.key, SHA256()))


def alternative_names(hosts: Iterable[str]) -> x509.SubjectAlternativeName:
    """Return the extension that makes a certificate valid for these hosts."""
    return x509.SubjectAlternativeName(map(_general_name, hosts))


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host.strip("[]").partition("%")[0]))
    except ValueError:
        return x509.DNSName(host.removesuffix("."))


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePrivateKey, *, is_authority: bool
) -> x509.CertificateBuilder:
    """Return what authorities and servers have in common (RFC 5280 section 4.2.1)."""
    usage = x509.KeyUsage(
        digital_signature=not is_authority,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder(subject_name=subject, issuer_name=issuer, public_key=key.public_key())
        .serial_number(x509.random_serial_number())
        .add_extension(x509.BasicConstraints(ca=is_authority, path_length=0 if is_authority else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )
