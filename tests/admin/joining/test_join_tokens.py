"""Join tokens, redeemed on the peer port of real nodes."""

import asyncio
import os

import msgspec
import pytest
import structlog

from dynafs.admin.joining import join_tokens
from dynafs.client import DynafsClient
from dynafs.core.wire.identity import Identity
from dynafs.core.wire.join import JoinToken, NewcomerExchange
from dynafs.errors import JoinRefused, ServerRefused
from dynafs.local.peers.joining import redeem
from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import SECRET, LocalCluster


@pytest.fixture
async def one(tmp_path):
    cluster = LocalCluster(tmp_path, count=1, n=1, r=1, w=1)
    await cluster.start()
    yield cluster
    await cluster.stop()


async def issue(cluster, **options):
    async with DynafsClient(cluster.url()) as client:
        return JoinToken.decode((await client.issue_join_token(**options)).token)


async def join(token, name, identity=None):
    exchange = NewcomerExchange(token, name, identity or Identity(os.urandom(32)), os.urandom(32))
    return await asyncio.to_thread(redeem, token, exchange)


async def test_one_of_many_racing_nodes_gets_the_secrets(one):
    token = await issue(one)
    results = await asyncio.gather(*(join(token, f"new{i}") for i in range(8)), return_exceptions=True)
    (winner,) = [i for i, result in enumerate(results) if not isinstance(result, Exception)]
    assert results.pop(winner).secret == SECRET
    assert all(f"already used by new{winner}" in str(result) for result in results)


async def test_only_the_same_node_can_retry_also_after_a_restart(one):
    token, unused, identity = await issue(one), await issue(one), Identity(os.urandom(32))
    grant = await join(token, "new", identity)
    await one.stop()
    await one.start()
    with pytest.raises(JoinRefused, match="already used"):
        await join(token, "new")
    knows_public_key = Identity(os.urandom(32))
    knows_public_key.key = identity.key
    with pytest.raises(JoinRefused):
        await join(token, "new", knows_public_key)
    assert await join(token, "new", identity) == grant
    assert await join(unused, "other") == grant


async def test_tokens_expire_and_free_their_place(one, monkeypatch):
    monkeypatch.setattr(join_tokens, "TOKENS_MAX", 1)
    token = await issue(one, lasts_s=30)
    with pytest.raises(ServerRefused, match="unexpired join tokens"):
        await issue(one)
    clock = one.nodes["n1"].clock
    now_ms = clock.wall_ms
    monkeypatch.setattr(clock, "wall_ms", lambda: now_ms() + 30_000)
    with pytest.raises(JoinRefused, match="expired"):
        await join(token, "new")
    await issue(one)


async def test_a_refusal_does_not_use_up_the_token(one):
    token = await issue(one)
    with pytest.raises(JoinRefused, match="another cluster"):
        await join(msgspec.structs.replace(token, key=os.urandom(32)), "new")
    with pytest.raises(JoinRefused, match="already has a member named n1"):
        await join(token, "n1")
    await join(token, "new")


def test_every_typo_and_truncation_is_noticed():
    token = JoinToken("[::1]:7400", bytes(12), bytes(range(32)))
    text = token.encode()
    assert JoinToken.decode(f" {text[:50]}\r\n{text[50:]}\n") == token
    for at in range(len(text)):
        for wrong in {text[:at], *(text[:at] + typo + text[at + 1 :] for typo in ("", "a", "7", "é"))} - {text}:
            with pytest.raises(JoinRefused, match=r"mistyped|not a join token"):
                JoinToken.decode(wrong)


async def test_tokens_are_neither_logged_nor_stored(one):
    with structlog.testing.capture_logs() as logs:
        token = await issue(one)
        grant = await join(token, "new")
    await one.stop()
    written = repr((logs, token, grant)).encode()
    written += b"".join(path.read_bytes() for path in one.path.rglob("*") if path.is_file() and path.name != "ballast")
    assert b"/v1/join-tokens" in written
    assert not any(secret in written for secret in (token.encode().encode(), token.key, SECRET.encode()))


async def test_an_access_key_cannot_issue_tokens(one):
    async with DynafsClient(one.url()) as client:
        made = await client.make_key("operator", rights=("inspect", "operate"))
    code, out, err = await dynafs("join-token", "--token", f"{made.key.id}.{made.secret}", url=one.url())
    assert code
    assert not out
    assert "http.token" in err


@pytest.mark.parametrize(
    ("option", "reason"),
    [("--replace=n1", "n1 is running"), ("--replace=n9", "not a member"), ("--expires=8d", "at most 7d")],
)
async def test_impossible_tokens_are_not_issued(one, option, reason):
    code, _, err = await dynafs("join-token", option, url=one.url())
    assert code
    assert reason in err
