"""`dynafs cluster restart`: the wait for one node, and its timeout."""

import pytest
from aiohttp import ClientSession

from dynafs.cli.operating.maintenance import _Wait
from dynafs.cli.output import EXIT_USAGE, GaveUp, exit_code
from dynafs.client import DynafsClient


async def test_wait_for_copies_ends_at_the_deadline_and_names_what_is_missing(
    cluster, session: ClientSession, capsys, monkeypatch
) -> None:
    """However long the census takes; the error names the missing copies."""
    async with session.put(cluster.file_url("demo/first"), data=b"x") as response:
        assert response.status == 201
    async with DynafsClient(cluster.url()) as client:
        wait = _Wait(client, "n3", 60.0)
        await wait.until(wait.is_whole, "is not counted")
        await cluster.stop("n3")
        async with session.put(cluster.file_url("demo/missed"), data=b"x") as response:
            assert response.status == 201
        await cluster.start("n3")
        # A census has to end before the deadline; its pauses for late copies would take half of the time.
        monkeypatch.setattr("dynafs.admin.census.copy_count.PAUSES_S", (0.0,))
        messages = []
        # The shorter one last: its census continues after the timeout, and the next census would wait for it.
        for timeout_s in (8.0, 0.0):
            wait = _Wait(client, "n3", timeout_s)
            with pytest.raises(GaveUp, match=f"gave up after {timeout_s:g} s: n3 is ") as raised:
                await wait.until(wait.is_whole, "is not counted")
            assert exit_code(raised.value) == EXIT_USAGE
            messages.append(raised.value.message)
    assert "replicas of 1 object and 1 partition are missing" in messages[0]
    assert "demo/missed record (n3 missing)" in messages[0]
    assert "; waiting up to" in capsys.readouterr().err


async def test_wait_without_a_timeout_names_no_time_left(monkeypatch, capsys) -> None:
    monkeypatch.setattr("dynafs.cli.operating.maintenance.PROGRESS_S", 0)
    lines = []

    async def has_reported() -> bool:
        lines.extend(capsys.readouterr().err.splitlines())
        return bool(lines)

    await _Wait(None, "n3", float("inf")).until(has_reported, "is down")
    assert lines[0] == "n3 is down; waiting"
