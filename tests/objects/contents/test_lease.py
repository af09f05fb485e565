"""A write whose node was suspended for longer than its references last. Only the wall clock shows that."""

import pytest

from dynafs.core.files import FileName
from dynafs.errors import WriteQuorumLost
from dynafs.http.shared.download import whole
from dynafs.objects.gateway import BodyInfo, Write

NAME, BODY = FileName("demo", "f"), bytes(200_000)


def suspend_after(monkeypatch, services, owner, step: str) -> None:
    """Put the wall clock forward by the grace when a step for the file has ended, once."""
    real, wall_ms = getattr(owner, step), services.clock.wall_ms
    grace_ms = int(1000 * services.settings.healing.collection_grace_s)

    async def suspended(subject, *arguments, **keywords):
        result = await real(subject, *arguments, **keywords)
        if subject in (NAME, NAME.key):
            monkeypatch.setattr(services.clock, "wall_ms", lambda: wall_ms() + grace_ms)
        return result

    monkeypatch.setattr(owner, step, suspended)


async def put(services, body: bytes) -> None:
    await services.gateway.put(Write(NAME, creates_bucket=True), BodyInfo(len(body)), whole(body))


async def test_commit_that_ends_too_late_is_not_acknowledged(cluster, monkeypatch) -> None:
    services = cluster.nodes["n1"].services
    suspend_after(monkeypatch, services, services.committer, "commit")
    with pytest.raises(WriteQuorumLost, match=r"n1 \(commit overdue\); it may still take effect"):
        await put(services, BODY)


async def test_small_file_has_no_deadline(cluster, monkeypatch) -> None:
    """Its contents are in its record."""
    services = cluster.nodes["n1"].services
    suspend_after(monkeypatch, services, services.committer, "commit")
    await put(services, b"small")
