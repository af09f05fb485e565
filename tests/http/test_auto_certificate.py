"""HTTPS with certificates from the cluster's own authority."""

import asyncio
import ssl
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256

from dynafs.errors import StoreRefused
from dynafs.http.connections import certificate
from dynafs.launch.dev_certificate import prepare_certificate
from dynafs.local.certificates.authority import KeyPair
from dynafs.local.certificates.stored import AutoCertificate, authority_in
from dynafs.local.observe import metrics
from tests.support.local_cluster import LocalCluster
from tests.support.ports import free_port


@pytest.fixture
async def one(tmp_path):
    cluster = LocalCluster(tmp_path, count=1, n=1, r=1, w=1, http={"tls_auto": True})
    yield cluster
    await cluster.stop()


def trust(cluster):
    context = ssl.create_default_context(cafile=cluster.path / "n1/ca.pem")
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context


async def serial(port, context, name="127.0.0.1"):
    _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context, server_hostname=name)
    found = writer.get_extra_info("peercert")["serialNumber"]
    writer.close()
    await writer.wait_closed()
    return found


async def test_the_certificate_follows_the_settings_and_the_authority_stays(one):
    await one.launch("n1")
    port, s3_port, context = one.http_ports["n1"], free_port(), trust(one)
    first = await serial(port, context)
    await one.stop()
    await one.launch("n1")
    assert await serial(port, context) == first
    await one.stop()
    s3 = {"listen": f"127.0.0.1:{s3_port}", "domains": ("s3.example.com",)}
    await one.launch("n1", s3=s3, http={"tls_auto": True, "tls_names": ("files.example.com",)})
    assert await serial(port, context, "files.example.com") == await serial(s3_port, context, "photos.s3.example.com")
    assert "PRIVATE" not in (one.path / "n1/ca.pem").read_text()


async def test_a_running_node_renews_its_certificate(one, monkeypatch):
    class TwoYearsAgo:
        @staticmethod
        def now(zone):
            return datetime.now(zone) - timedelta(days=730)

    monkeypatch.setattr(certificate, "LOOK_INTERVAL_S", 0)
    monkeypatch.setattr(certificate, "datetime", TwoYearsAgo)
    await one.launch("n1")
    with pytest.raises(ssl.SSLCertVerificationError, match="expired"):
        await serial(one.http_ports["n1"], trust(one))
    monkeypatch.setattr(certificate, "datetime", datetime)
    await serial(one.http_ports["n1"], trust(one))


async def test_a_lost_authority_is_not_silently_replaced(one):
    (one.path / "n1").mkdir()
    AutoCertificate(one.settings("n1"), datetime.now(UTC))
    (one.path / "n1/ca-key.pem").unlink()
    with pytest.raises(StoreRefused, match="copy it from another node"):
        await one.launch("n1")


def set_clock(monkeypatch, year):
    class WrongClock:
        @staticmethod
        def now(zone):
            return datetime(year, 1, 1, 0, 5, tzinfo=zone)

    monkeypatch.setattr(certificate, "LOOK_INTERVAL_S", 0)
    monkeypatch.setattr(certificate, "datetime", WrongClock if year else datetime)


def store_limited_authority(data, made_at, name=None):
    """Store an authority for 20 years, as releases up to 0.4.0 made it. name: in place of the one that they chose."""
    data.mkdir()
    key, model = authority_in(data, made_at)
    subject = x509.Name.from_rfc4514_string(name) if name else model.subject
    span = made_at - timedelta(days=1), made_at + timedelta(days=7300)
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), 1, *span, list(model.extensions))
    limited = KeyPair(key, builder.sign(key, SHA256()))
    (data / "ca-key.pem").write_bytes(limited.pem)
    (data / "ca.pem").write_bytes(limited.certificate_pem)


@pytest.mark.parametrize("year", [1970, 2100])
async def test_clients_connect_once_the_clock_of_the_first_start_is_set(one, monkeypatch, year):
    set_clock(monkeypatch, year)
    await one.launch("n1")
    copied_meanwhile = trust(one)
    set_clock(monkeypatch, None)
    await serial(one.http_ports["n1"], copied_meanwhile)


@pytest.mark.parametrize(("year", "is_set_at_start"), [(1970, True), (1970, False), (2100, True), (2100, False)])
async def test_an_earlier_releases_authority_outlives_its_wrong_clock(one, events, monkeypatch, year, is_set_at_start):
    store_limited_authority(one.path / "n1", datetime(year, 1, 1, tzinfo=UTC))
    set_clock(monkeypatch, None if is_set_at_start else year)
    await one.launch("n1")
    set_clock(monkeypatch, None)
    if (year, is_set_at_start) == (2100, False):
        # Only a handshake makes the node look at its clock.
        with pytest.raises(ssl.SSLCertVerificationError, match="not yet valid"):
            await serial(one.http_ports["n1"], trust(one))
    await serial(one.http_ports["n1"], trust(one))
    (warning,) = [event for event in events if event["event"].startswith("certificate.authority_")]
    assert f"give clients the new {one.path}/n1/ca.pem" in warning["next"]


async def test_a_wrong_clock_does_not_lock_out_the_clients_of_a_sound_authority(one, monkeypatch):
    store_limited_authority(one.path / "n1", datetime.now(UTC))
    handed_out, context = (one.path / "n1/ca.pem").read_bytes(), trust(one)
    await one.launch("n1")
    assert (one.path / "n1/ca.pem").read_bytes() == handed_out
    for year in (1970, 2100):
        await one.stop()
        set_clock(monkeypatch, year)
        await one.launch("n1")
        set_clock(monkeypatch, None)
        await serial(one.http_ports["n1"], context)


async def test_an_expired_authority_of_the_operator_is_reported(one, events):
    store_limited_authority(data := one.path / "n1", datetime(1990, 1, 1, tzinfo=UTC), "CN=ours")
    await one.launch("n1")
    (warning,) = [event for event in events if event["event"] == "certificate.authority_invalid"]
    assert f"delete ca-key.pem and ca.pem in {data}" in warning["next"]
    assert 0 < metrics.certificate_expiry.collect()[0].samples[0].value <= datetime.now(UTC).timestamp()
    await one.stop()
    for name in ("ca-key.pem", "ca.pem"):
        (data / name).unlink()
    await one.launch("n1")
    await serial(one.http_ports["n1"], trust(one))
    assert [event["event"] for event in events].count("certificate.authority_invalid") == 1
    assert metrics.certificate_expiry.collect()[0].samples[0].value > datetime.now(UTC).timestamp()


async def test_a_certificate_from_the_future_is_replaced_when_the_clock_is_corrected(one):
    (data := one.path / "n1").mkdir()
    authority_in(data, now := datetime.now(UTC))
    auto = AutoCertificate(one.settings("n1"), now + timedelta(days=30))
    auto.renew(now)
    assert KeyPair.from_pem(auto.path.read_bytes()).certificate.not_valid_before_utc <= now


async def test_a_domain_too_short_for_a_wildcard_is_reported(one, events):
    s3 = {"listen": f"127.0.0.1:{free_port()}", "domains": ("storage", "s3.example.com", "other.")}
    await one.launch("n1", s3=s3)
    warnings = [event for event in events if event["event"] == "certificate.domain_too_short"]
    assert [warning["domain"] for warning in warnings] == ["storage", "other."]


def test_the_development_certificate_is_replaced_if_it_is_not_valid_yet(tmp_path):
    prepare_certificate(tmp_path, datetime(2100, 1, 1, tzinfo=UTC))
    renewed = x509.load_pem_x509_certificate(prepare_certificate(tmp_path).certificate.read_bytes())
    assert renewed.not_valid_before_utc <= datetime.now(UTC)
