"""HTTPS with certificates from the cluster's own authority."""

import asyncio
import ssl
from datetime import UTC, datetime, timedelta

import pytest

from dynafs.certificates.authority import KeyPair
from dynafs.certificates.stored import AutoCertificate, authority_in
from dynafs.errors import StoreRefused
from dynafs.http.connections import certificate
from dynafs.observe import metrics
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


@pytest.mark.parametrize("made_in", [1970, 2100])
async def test_an_authority_made_under_a_wrong_clock_is_reported(one, events, made_in):
    (data := one.path / "n1").mkdir()
    authority_in(data, datetime(made_in, 1, 2, tzinfo=UTC))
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
