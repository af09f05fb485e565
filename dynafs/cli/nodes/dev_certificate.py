"""The TLS certificate of `dynafs dev --tls`, for this machine's loopback addresses.

`cryptography` makes it: dynafs needs that library anyway. The authority signs one certificate, which all nodes of the
cluster share; its private key is not stored, so that nothing else can be signed with it by anyone who trusts it.
"""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from cryptography import x509

from dynafs.certificates.authority import LOOPBACK_HOSTS, issue, new_authority
from dynafs.config.path_checks import exists
from dynafs.storage.directory import write_durably

#: A certificate that ends sooner is replaced when the cluster starts.
LEAST_LIFETIME = timedelta(days=30)


class CertificateFiles(NamedTuple):
    """PEM files. authority: what clients need to trust."""

    authority: Path
    certificate: Path
    key: Path


def certificate_files(data: Path) -> CertificateFiles:
    """Return the files in the data directory of `dynafs dev`."""
    return CertificateFiles(data / "ca.pem", data / "tls.pem", data / "tls-key.pem")


def prepare_certificate(data: Path, now: datetime | None = None) -> CertificateFiles:
    """Return the files of a valid certificate; make one if there is none. Raises OSError."""
    files, now = certificate_files(data), now or datetime.now(UTC)
    if all(exists(file) for file in files) and _lasts(files.certificate, now):
        return files
    authority = new_authority()
    server = issue(authority, LOOPBACK_HOSTS, now)
    write_durably(files.key, server.key_pem)
    write_durably(files.certificate, server.certificate_pem)
    write_durably(files.authority, authority.certificate_pem)
    return files


def _lasts(path: Path, now: datetime) -> bool:
    """Return whether a file has a certificate that is valid now, and for long enough."""
    try:
        certificate = x509.load_pem_x509_certificate(path.read_bytes())
    except ValueError:
        return False
    return certificate.not_valid_before_utc <= now < certificate.not_valid_after_utc - LEAST_LIFETIME
