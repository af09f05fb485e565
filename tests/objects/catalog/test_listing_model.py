"""Listings compared with a model, over replicas that differ: any R owners, any page size, nodes of two versions."""

import asyncio
from dataclasses import dataclass

from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st

from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.files.name import common_prefix
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring import file_hash
from dynafs.core.wire.records import encode_record
from dynafs.objects.catalog.listing import Listing
from dynafs.sim.environment.caps import capped
from dynafs.sim.environment.loop import run_virtually
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.trace import Trace
from dynafs.sim.environment.world import World

PATHS = [*(f"a/{i:02}" for i in range(12)), "a", "b/1", "b/2", "b/c/1", "é", "z"]


@dataclass(frozen=True)
class Write:
    """One version, and the numbers of the nodes that have stored it."""

    path: str
    is_file: bool
    nodes: frozenset[int]


@dataclass(frozen=True)
class Query:
    """One listing over all its pages. by: number of the node that serves it. away: number of a node that is down, 0 for
    none."""

    by: int
    away: int
    prefix: str
    delimiter: str
    limit: int


def writes(nodes: int) -> st.SearchStrategy[Write]:
    everywhere = st.just(frozenset(range(1, nodes + 1)))
    some = st.frozensets(st.integers(1, nodes), min_size=1)
    return st.builds(Write, st.sampled_from(PATHS), st.booleans(), everywhere | some)


CASES = st.sampled_from([3, 5]).flatmap(
    lambda nodes: st.tuples(
        st.just(nodes),
        st.sampled_from([(2, 2), (1, 3), (3, 1)]),
        st.lists(writes(nodes), min_size=30, max_size=80),
        st.lists(
            st.builds(
                Query, st.integers(1, nodes), st.integers(0, nodes), st.sampled_from(["", "a", "a/", "b/"]),
                st.sampled_from(["", "/"]), st.sampled_from([1, 2, 7, 1000]),
            ),
            min_size=1, max_size=4,
        ),
    )
)  # fmt: skip

EVERYWHERE = frozenset({1, 2, 3})
#: Both nodes that have b/2 skip it after b/1, whose delete only the third node has.
SKIPPED = (
    3, (3, 1),
    [Write("b/1", True, EVERYWHERE), Write("b/2", True, EVERYWHERE - {3}), Write("b/1", False, frozenset({3}))],
    [Query(by, 0, "", "/", 7) for by in EVERYWHERE],
)  # fmt: skip


def bytes_of(write: Write, number: int) -> bytes:
    kind = VersionKind.FILE if write.is_file else VersionKind.TOMBSTONE
    inline = b"x" if write.is_file else None
    version = Version(Stamp(number, "c"), kind, size_bytes=len(inline or b""), etag=str(number), inline=inline)
    return encode_record(Record.of({}, [version]))


async def listed(world: World, query: Query, policy: QuorumPolicy) -> tuple[list[str], list[str]]:
    lister = world.nodes[f"n{query.by}"].services.lister
    files, prefixes, after = [], [], b""
    for _ in range(200):
        page: Listing = await lister.page("demo", query.prefix, query.delimiter, after, query.limit, policy)
        assert len(page.files) + len(page.prefixes) <= query.limit
        files += [path for path, _ in page.files]
        prefixes += page.prefixes
        if page.after is None:
            return files, prefixes
        after = page.after
    raise AssertionError("the listing does not end")


def shown(paths: set[str], query: Query) -> tuple[set[str], set[str]]:
    inside = [path for path in paths if path.startswith(query.prefix)]
    folded = {path: common_prefix(path, query.prefix, query.delimiter) for path in inside}
    return {path for path in inside if not folded[path]}, {prefix for prefix in folded.values() if prefix}


def possible(world: World, done: list[Write], path: str, w: int) -> set[bool]:
    """Return the allowed states of a file (True: it exists): that of its last acknowledged write, and those of later
    writes that fewer than W owners have."""
    owners = world.owners(file_hash(FileName("demo", path).key))
    states = {False}
    for one in done:
        if one.path == path:
            is_acknowledged = sum(f"n{node}" in owners for node in one.nodes) >= w
            states = {one.is_file} if is_acknowledged else states | {one.is_file}
    return states


@settings(
    max_examples=150,
    phases=set(Phase) - {Phase.shrink, Phase.explain},
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large, HealthCheck.large_base_example],
)
@given(CASES)
@example(SKIPPED)
@example((*SKIPPED[:2], [*SKIPPED[2], Write("z", True, EVERYWHERE)], *SKIPPED[3:]))
def test_listing_of_differing_replicas_equals_the_model(case) -> None:
    """The last write that W owners have decides whether a name is listed, whichever R owners reply."""
    nodes, (r, w), done, questions = case

    async def main() -> None:
        trace = Trace(asyncio.get_running_loop().time)
        trace.capture_logs()
        world = World(WorldOptions(seed=1, nodes=nodes, r=r, w=w), trace)
        world.start()
        await world.wait_connected()
        for node in world.nodes.values():
            for job in node.services.jobs.by_name.values():
                job.pause()
        for number, one in enumerate(done, 1):
            data, key = bytes_of(one, number), FileName("demo", one.path).key
            for node in one.nodes:
                await world.nodes[f"n{node}"].services.record_service.merge_record(key, data, skips_clock_check=True)
        for query in questions:
            away = f"n{query.away}"
            if query.away and query.away != query.by and r < 3 and w < 3:
                world.kill(away)
            states = {path: possible(world, done, path, w) for path in PATHS}
            files, prefixes = await listed(world, query, QuorumPolicy(3, r, w))
            for found in (files, prefixes):
                assert found == sorted(set(found), key=str.encode)
            for required, allowed, found in zip(
                shown({path for path in PATHS if states[path] == {True}}, query),
                shown({path for path in PATHS if True in states[path]}, query),
                (set(files), set(prefixes)),
                strict=True,
            ):
                assert required <= found <= allowed, (query, required - found, found - allowed)
            if not world.nodes[away].is_running if query.away else False:
                world.start(away)
                await world.wait_connected()
        for name in world.running:
            world.nodes[name].stop(is_dark=True)

    # Without a margin, the share of a node is often too short. In half of the cases, a page has room for a few rows.
    with capped({"SPARE_DEVIATIONS": 0, "SPARE_ROWS": 0} | ({"ROUND_SIZE_BYTES": 400} if len(done) % 2 else {})):
        run_virtually(main())
