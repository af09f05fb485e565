"""The TLS certificate of `dynafs dev --tls`, for this machine's loopback addresses.

`cryptography` makes it: dynafs needs that library anyway. The authority signs one certificate, which all nodes of the
cluster share; its private key is not stored, so that nothing else can be signed with it by anyone who trusts it.
"""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from cryptography import x509

from dynafs.config.path_checks import exists
from dynafs.local.certificates.authority import LOOPBACK_HOSTS, issue, new_authority
from dynafs.local.storage.directory import write_durably
from dynafs.local.storage.first_start import check_absent, is_our_certificate

#: A certificate that ends sooner is replaced when the cluster starts.
LEAST_LIFETIME = timedelta(days=30)


class CertificateFiles(NamedTuple):
    """The PEM files of a local cluster.

    authority: the certificate that clients need to trust.
    """

    authority: Path
    certificate: Path
    key: Path


def certificate_files(data: Path) -> CertificateFiles:
    """Return the files in the data directory of `dynafs dev`."""
    return CertificateFiles(data / "ca.pem", data / "tls.pem", data / "tls-key.pem")


def prepare_certificate(data: Path, now: datetime | None = None) -> CertificateFiles:
    """Return the files of a valid certificate; make one if there is none. Raises OSError."""
    files = certificate_files(data)
    now = now or datetime.now(UTC)
    if _lasts(files, now):
        return files
    authority = new_authority()
    server = issue(authority, LOOPBACK_HOSTS, now)
    write_durably(files.key, server.key_pem)
    write_durably(files.certificate, server.certificate_pem)
    write_durably(files.authority, authority.certificate_pem)
    return files


def check_certificate(data: Path, *, had_tls: bool) -> None:
    """Raise StoreRefused if `prepare_certificate` would replace somebody else's files.

    had_tls: the cluster used TLS at its previous start.
    """
    files = certificate_files(data)
    # That start may have been interrupted before it wrote the certificate.
    is_ours = is_our_certificate(files.certificate, default=had_tls)
    if not (is_ours or _lasts(files, datetime.now(UTC))):
        check_absent(data, *(file.name for file in files))


def _lasts(files: CertificateFiles, now: datetime) -> bool:
    """Return whether all files exist, with a certificate that is valid now, and for long enough."""
    if not all(map(exists, files)):
        return False
    try:
        certificate = x509.load_pem_x509_certificate(files.certificate.read_bytes())
    except ValueError:
        return False
    return certificate.not_valid_before_utc <= now < certificate.not_valid_after_utc - LEAST_LIFETIME
