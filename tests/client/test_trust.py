"""Requests with TLS: which certificates a client accepts, and that owners are reached as securely as the given node."""

import asyncio
from datetime import UTC, datetime
from pathlib import Path

import pytest

from dynafs.client import DynafsClient
from dynafs.client.requests import routing
from dynafs.errors import RequestInvalid, ServerRefused, ServerUnreachable
from dynafs.launch.dev_certificate import CertificateFiles, prepare_certificate
from tests.client.nodes import learned
from tests.support.local_cluster import LocalCluster


@pytest.fixture
def files(tmp_path: Path) -> CertificateFiles:
    return prepare_certificate(tmp_path)


@pytest.fixture
async def encrypted(make_cluster, files: CertificateFiles) -> LocalCluster:
    """Return a cluster of three nodes with TLS."""
    made = make_cluster(http={"tls_certificate": str(files.certificate), "tls_key": str(files.key)})
    await made.launch(*made.names)
    return made


async def test_owners_are_reached_by_tls(
    encrypted: LocalCluster, files: CertificateFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(routing, "LEARN_PAUSE_S", 0.05)
    async with DynafsClient(f"https://localhost:{encrypted.http_ports['n1']}", ca=str(files.authority)) as client:
        async with asyncio.timeout(30):
            while True:
                try:
                    await client.put("demo", "first", bytes(2_000_000))
                    break
                except ServerRefused:
                    await asyncio.sleep(0.05)  # the nodes are not connected yet
            await learned(client, encrypted)
        assert await client.get("demo", "first") == bytes(2_000_000)


async def test_unknown_certificates_are_refused(encrypted: LocalCluster, tmp_path: Path) -> None:
    url = f"https://localhost:{encrypted.http_ports['n1']}"
    (tmp_path / "other").mkdir()
    for ca in ("", str(prepare_certificate(tmp_path / "other").authority)):
        async with DynafsClient(url, ca=ca) as client:
            with pytest.raises(
                ServerUnreachable, match=r"certificate cannot be verified \(.*name its authority by --ca"
            ):
                await client.jobs()


@pytest.mark.parametrize(
    ("host", "made", "remedy"),
    [
        ("127.0.0.1", datetime(2024, 1, 1, tzinfo=UTC), "has expired.*renew it on the node"),
        ("127.0.0.2", None, "mismatch.*use a host name of the certificate"),
    ],
)
async def test_certificates_that_no_authority_can_save_have_another_remedy(
    make_cluster, tmp_path: Path, host: str, made: datetime | None, remedy: str
) -> None:
    """The authority is known already: the time is over, or the certificate is for another host."""
    files, cluster = prepare_certificate(tmp_path, made), make_cluster()
    address = f"{host}:{cluster.http_ports['n1']}"
    tls = {"tls_certificate": str(files.certificate), "tls_key": str(files.key)}
    await cluster.launch("n1", http={"listen": address, **tls})
    async with DynafsClient(f"https://{address}", ca=str(files.authority)) as client:
        with pytest.raises(ServerUnreachable, match=remedy) as caught:
            await client.jobs()
    assert "--ca" not in caught.value.message


def test_unusable_files_are_named(files: CertificateFiles, tmp_path: Path) -> None:
    for ca, problem in ((tmp_path / "missing", "ca: .*missing cannot be read"), (files.key, "ca: .* has no PEM")):
        with pytest.raises(RequestInvalid, match=problem):
            DynafsClient("https://localhost:1", ca=str(ca))
