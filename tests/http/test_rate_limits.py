"""Limits on requests and bytes per second: exact on average, for each address and key by itself."""

import pytest
from aiohttp import ClientSession
from hypothesis import given
from hypothesis import strategies as st

from dynafs.http.access import rate_limits
from dynafs.http.access.rate_limits import BURST_S, Rate
from tests.support.controlled_clocks import stop_clock
from tests.support.native.access import TOKEN, bearer, make_key


@pytest.fixture
def make_cluster(make_cluster, monkeypatch):
    """Return the function that creates clusters. No time passes for their limits, so no debt is paid off."""
    stop_clock(monkeypatch, rate_limits)
    return make_cluster


@given(st.lists(st.tuples(st.floats(0, 5), st.integers(1, 50)), max_size=60), st.integers(1, 20))
def test_nobody_gets_more_than_the_limit(requests: list[tuple[float, int]], per_s: int) -> None:
    """Whatever a client asks for and when: all but its last request fit the limit and the burst."""
    rate, now_s, used, last = Rate("bytes", per_s), 100.0, 0, 0
    for pause_s, amount in requests:
        now_s += pause_s
        if not rate.delay_s("a", now_s):
            rate.use("a", amount, now_s)
            used, last = used + amount, amount
        assert used - last <= per_s * (now_s - 100 + BURST_S) + 1e-6
    delay_s = rate.delay_s("a", now_s)
    assert not rate.delay_s("a", now_s + delay_s + 1e-6), "the delay is long enough"
    assert not rate.delay_s("b", now_s)


def test_table_of_clients_is_bounded() -> None:
    """What is dropped is the client that used nothing for longest."""
    rate = Rate("requests", 1, clients_max=3)
    for client in ("a", "b", "c", "a", "d"):
        rate.use(client, 100, 0)
    assert [bool(rate.delay_s(client, 0)) for client in "abcd"] == [True, False, True, True]


async def test_a_key_above_its_limit_gets_429(make_cluster, session: ClientSession, monkeypatch) -> None:
    """Other keys, http.token and probes are served; the response says when to come back."""
    monkeypatch.setattr(rate_limits, "BURST_S", 5.0)
    limits = {"requests_per_s_per_key_max": 1, "bytes_per_s_per_key_max": 1_000_000}
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN, **limits})
    await cluster.launch("n1")
    url = cluster.url()
    keys = [bearer(await make_key(session, url, grants={"b": ["admin"]})) for _ in range(3)]
    async with session.put(f"{url}/v1/files/b/x", data=bytes(9_000_000), headers=keys[0]) as response:
        assert response.status == 201
    async with session.get(f"{url}/v1/files/b/x", headers=keys[0]) as response:
        found = (await response.json())["error"]
        assert (response.status, found["code"], found["per_s_max"]) == (429, "rate_limited", 1_000_000)
        assert 1 <= int(response.headers["Retry-After"]) == found["retry_after_s"] <= 5
    statuses = []
    for _ in range(12):
        async with session.get(f"{url}/v1/files/b/none", headers=keys[1]) as response:
            statuses.append(response.status)
    assert statuses[:5] == [404] * 5
    assert statuses[-1] == 429
    for headers, path in ((keys[2], "/v1/files/b"), (bearer(TOKEN), "/v1/ring"), (keys[0], "/healthz")):
        async with session.get(url + path, headers=headers) as response:
            assert response.status == 200, path


async def test_addresses_have_limits_of_their_own(make_cluster, session: ClientSession, monkeypatch) -> None:
    """Also when they have no key; this machine's own are exempt."""
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"requests_per_s_per_address_max": 1})
    await cluster.launch("n1")

    async def statuses() -> set[int]:
        found = set()
        for _ in range(15):
            async with session.get(f"{cluster.url()}/v1/ring") as response:
                found.add(response.status)
        return found

    assert await statuses() == {200}
    monkeypatch.setattr(rate_limits, "counted_address", lambda host: host)
    assert await statuses() == {200, 429}


@pytest.mark.parametrize("limit", ["requests_per_s_per_address_max", "bytes_per_s_per_address_max"])
async def test_fast_path_reads_are_counted(make_cluster, session: ClientSession, monkeypatch, limit: str) -> None:
    """With the bytes of their responses."""
    monkeypatch.setattr(rate_limits, "counted_address", lambda host: host)
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={limit: 1 if limit.startswith("requests") else 1000})
    await cluster.launch("n1")
    async with session.put(cluster.file_url("b/small"), data=bytes(8000)) as response:
        assert response.status == 201
    found = []
    for _ in range(15):
        async with session.get(cluster.file_url("b/small")) as response:
            found.append(response.status)
    assert (found[0], 429 in found) == (200, True)
