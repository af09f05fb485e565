"""Visitors behind a trusted proxy are separate clients for memory and for the delay after wrong keys."""

import asyncio

import pytest

from dynafs.cluster.admission.reservation import Reservation
from dynafs.http.access.audit import WRONG_KEYS_MAX
from tests.support.s3.both_paths import Node, request
from tests.support.s3.servers import TOKEN
from tests.support.waiting import until


@pytest.fixture
async def node(tmp_path):
    await (node := Node(tmp_path)).start()
    yield node
    await node.cluster.stop()


def visit(node, address, token, method="GET"):
    fields = [("Authorization", f"Bearer {token}"), ("X-Forwarded-For", address)]
    return request(method, "/v1/files/aaa/k", fields, scheme="", body=bytes(200_000)).send(node.cluster.url())


@pytest.mark.parametrize(
    ("first", "same", "other"),
    [("192.0.2.1", "192.0.2.1", "192.0.2.2"), ("2001:db8::1", "2001:db8::2", "2001:db8:0:1::1")],
    ids=["IPv4", "IPv6"],
)
async def test_wrong_keys_delay_only_the_visitor_who_sent_them(node, monkeypatch, first, same, other):
    monkeypatch.setattr("dynafs.http.access.audit.WRONG_KEY_DELAY_S", 3600)
    for _ in range(WRONG_KEYS_MAX):
        await visit(node, first, "wrong")
    # What precedes the proxy's own entry is only the visitor's claim.
    guess = asyncio.create_task(visit(node, f"192.0.2.3, {same}", "wrong"))
    typo = asyncio.create_task(visit(node, other, "wrong"))
    await until(typo.done)
    assert typo.result().status == 401
    assert not (await asyncio.wait([guess], timeout=0.1))[0]
    guess.cancel()


async def test_each_visitor_has_one_share_of_memory_for_uploads_and_downloads(node, monkeypatch):
    def note_share(self, *arguments, **options):
        create(self, *arguments, **options)
        shares.add(self.address)

    shares = set()
    create = Reservation.__init__
    monkeypatch.setattr(Reservation, "__init__", note_share)
    for address in ("192.0.2.1", "192.0.2.2"):
        for method in ("PUT", "GET"):
            assert (await visit(node, address, TOKEN, method)).status < 300
    assert len(shares - {""}) == 2
