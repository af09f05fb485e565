"""A write that is known to lack its quorum is refused before anything is stored."""

import pytest

from tests.support.quorum_buckets import lose, refusals, said

OLD, NEW = {"counter": b"0"}, {"counter": b"1"}


@pytest.mark.parametrize(
    ("options", "is_versioned", "headers"),
    [
        ("--w 3", False, {"If-Match": "*"}),
        ("--w 3", False, {}),
        ("--w 3", True, {}),
        ("--available --w 3", False, {}),
        ("--available --keep-both --w 3", False, {}),
    ],
)
async def test_refused_overwrite_leaves_the_object(cluster, options, is_versioned, headers):
    await said(cluster, f"mb strict {options}")
    if is_versioned:
        await said(cluster, "versioning strict on")
    assert not await refusals(cluster, "PUT", "strict", objects=OLD)
    await lose(cluster, "n3")
    [message] = await refusals(cluster, "PUT", "strict", objects=NEW, headers=headers)
    assert not await refusals(cluster, "GET", "strict", objects=OLD)
    assert "n3 (unreachable)" in message
    assert "nothing was written" in message


@pytest.mark.parametrize("is_versioned", [False, True])
async def test_retries_of_a_refused_lock_neither_take_it_nor_find_it_taken(cluster, is_versioned):
    await said(cluster, "mb strict --w 3")
    if is_versioned:
        await said(cluster, "versioning strict on")
    await lose(cluster, "n3")
    for node in ("n1", "n1", "n2"):
        [message] = await refusals(cluster, "PUT", "strict", node, NEW, headers={"If-None-Match": "*"})
        assert "nothing was written" in message
    [message] = await refusals(cluster, "GET", "strict", objects=NEW)
    assert "not found" in message
