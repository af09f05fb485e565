"""HTTPS with certificates from the cluster's own authority."""

import asyncio
import ssl
from datetime import UTC, datetime, timedelta

import pytest

from dynafs.certificates.stored import AutoCertificate
from dynafs.errors import StoreRefused
from dynafs.http.connections import certificate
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
