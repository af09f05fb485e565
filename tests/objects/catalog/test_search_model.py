"""Searches compared with filtered listings, over replicas that differ, on as many nodes as replicas and on more."""

import asyncio
from dataclasses import dataclass
from fnmatch import fnmatchcase

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from dynafs.cluster.replica import nominations
from dynafs.core.causality import Stamp
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.files.criteria import Criteria
from dynafs.core.files.version import TAGS_FIELD
from dynafs.core.ring import file_hash
from dynafs.core.wire.records import encode_record
from dynafs.local.storage.index import nominees
from dynafs.objects.gateway.search import Scope
from dynafs.sim.environment.loop import run_virtually
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.trace import Trace
from dynafs.sim.environment.world import World

PATHS = [*(f"a/{i:02}.{'jpg' if i % 3 else 'txt'}" for i in range(10)), "a", "b/c/1.jpg", "é.txt", "z"]
PLACES = range(5)


@dataclass(frozen=True)
class Write:
    """One version; a size of 0 is a delete. places: who has it, by position in the path's preference list."""

    path: str
    size_bytes: int
    places: frozenset[int]
    label: str = "x"


@dataclass(frozen=True)
class Query:
    """by, away: the numbers of the node that searches, and of one that is down."""

    criteria: Criteria
    prefix: str = ""
    best_count: int = 1
    by: int = 1
    away: int = 0


WRITES = st.builds(
    Write,
    st.sampled_from(PATHS),
    st.integers(0, 6),
    st.sampled_from([{0, 1, 2}, {0, 1}, {0, 2}, {1, 2}, {1, 2, 3}, {0, 1}, {0, 2}, {1, 2}, {2}, {3}]).map(frozenset),
    st.sampled_from("xy"),
)
LABELS = st.sampled_from([{}, {}, {}, {"k": "x"}, {"k": None}])
CRITERIA = st.builds(
    Criteria,
    name=st.sampled_from(["", "", "*.jpg", "?[0-4].*"]),
    ignore_case=st.just(False),
    larger_bytes=st.sampled_from([None, None, 2]),
    smaller_bytes=st.sampled_from([None, None, 5]),
    newer_unix_ms=st.sampled_from([None, None, 15]),
    older_unix_ms=st.sampled_from([None, None, 30]),
    tags=LABELS,
    metadata=LABELS,
    sort=st.sampled_from([None, "size", "time"]),
    reverse=st.booleans(),
)
QUERIES = st.builds(
    Query, CRITERIA, st.sampled_from(["", "", "a/"]), st.integers(1, 4), st.integers(1, 3), st.integers(0, 3)
)
CASES = st.tuples(
    st.sampled_from([3, 5]),
    st.sampled_from(["strong", "strong", "available"]),
    st.sampled_from([1, 3, 1000]),
    st.lists(WRITES, min_size=25, max_size=50),
    st.lists(QUERIES, min_size=1, max_size=3),
)
ALL = frozenset({0, 1, 2})
#: Each replica has missed that another of the largest objects has shrunk, so all nominate a stale one first.
STALE_BEST = [
    *(Write(path, 6, ALL) for path in PATHS[:3]),
    *(Write(path, 1, ALL - {place}) for path in PATHS[:3] for place in [0]),
    *(Write(path, 6, ALL) for path in PATHS[3:9]),
    *(Write(path, 1, ALL - {number % 3}) for number, path in enumerate(PATHS[3:9])),
    Write("z", 3, ALL),
]
#: Only a fallback node has the version that no longer matches.
AT_FALLBACK = [Write("z", 6, ALL), Write("z", 1, frozenset({3}))]


def version_of(write, number):
    stamp = Stamp(hybrid_time(number), "c")
    if not write.size_bytes:
        return Version(stamp, VersionKind.TOMBSTONE)
    metadata = {TAGS_FIELD: f'{{"k":"{write.label}"}}', "k": "xy"[number % 2]}
    contents = bytes(write.size_bytes)
    return Version(stamp, VersionKind.FILE, b"", len(contents), "", f"{number}{write.label}", metadata, contents)


def is_wanted(path, version, query):
    """The filter, written without the product's."""
    wanted, time_ms = query.criteria, version.stamp.wall_ms
    return (
        version.is_file
        and path.startswith(query.prefix)
        and fnmatchcase(path.rpartition("/")[2], wanted.name or "*")
        and (wanted.larger_bytes or 0) < version.size_bytes < (wanted.smaller_bytes or 99)
        and (wanted.newer_unix_ms or 0) < time_ms < (wanted.older_unix_ms or 99)
        and wanted.tags.get("k") in (None, version.etag[-1])
        and wanted.metadata.get("k") in (None, version.metadata["k"])
    )


def first_ones(files, query):
    wanted = query.criteria
    if not wanted.sort:
        return files
    sign = 1 if wanted.reverse else -1
    value = (lambda one: one.size_bytes) if wanted.sort == "size" else (lambda one: one.stamp.wall_ms)
    return sorted(files, key=lambda one: (sign * value(one[1]), one[0]))[: query.best_count]


async def searched(services, query):
    files, after = [], ""
    while after is not None:
        step = await services.search.step(Scope("demo", query.prefix), query.criteria, after, query.best_count)
        files += [(one.path, one.version) for one in step.matches]
        after = step.last
    assert len(files) == len(dict(files))
    return first_ones(files, query)


async def store(world, done):
    """Return {path: the versions that a read may find}: the last acknowledged one, and later ones."""
    possible = {path: [Version(Stamp(0, "c"), VersionKind.TOMBSTONE)] for path in PATHS}
    for number, one in enumerate(done, 1):
        version, key = version_of(one, number), FileName("demo", one.path).key
        holders = world.nodes["n1"].services.cluster.view.owners_and_fallbacks(file_hash(key))
        for node in (node for place, node in enumerate(holders) if place in one.places):
            data = encode_record(Record.of({}, [version]))
            await world.nodes[node].services.record_service.merge_record(key, data, skips_clock_check=True)
        possible[one.path] = [version] if len(one.places & ALL) >= 2 else [*possible[one.path], version]
    return possible


async def check(services, query, possible, *, hears_all):
    # The search comes first, since a listing repairs what it finds.
    found = await searched(services, query)
    listing = await services.gateway.list("demo", "", "", b"", 1000)
    listed = dict(listing.files)
    shown = {path: listed[path] for path in PATHS if path in listed}
    # Where a write was not acknowledged, the two may differ. What the search has found there has to be possible.
    for path in (path for path, versions in possible.items() if len(versions) > 1):
        if hears_all and all(one.is_file for one in possible[path]):
            continue
        if path in dict(found):
            shown[path] = dict(found)[path]
            assert shown[path].stamp in [one.stamp for one in possible[path]]
        elif any(not is_wanted(path, one, query) or is_left_out(path, one, found, query) for one in possible[path]):
            shown.pop(path, None)
    expected = first_ones([one for one in sorted(shown.items()) if is_wanted(*one, query)], query)
    assert [(path, one.etag) for path, one in found] == [(path, one.etag) for path, one in expected], query


def is_left_out(path, version, found, query):
    return (path, version) not in first_ones([*found, (path, version)], query)


@settings(max_examples=60, phases=set(Phase) - {Phase.shrink, Phase.explain}, suppress_health_check=list(HealthCheck))
@given(CASES)
@example((3, "strong", 1000, STALE_BEST, [Query(Criteria(sort="size"))]))
@example((5, "available", 1000, AT_FALLBACK, [Query(Criteria(larger_bytes=2))]))
def test_a_search_equals_a_filtered_listing_while_replicas_differ(case):
    nodes, consistency, step_rows, done, queries = case

    async def main():
        trace = Trace(asyncio.get_running_loop().time)
        trace.capture_logs()
        world = World(WorldOptions(seed=1, nodes=nodes), trace)
        world.start()
        await world.wait_connected()
        buckets = world.nodes["n1"].services.buckets
        await buckets.make("demo", replace(buckets.default, consistency=consistency))
        for node in world.nodes.values():
            for job in node.services.jobs.by_name.values():
                job.pause()
            node.services.lister.rows_max = max(step_rows - 1, 2)
        possible = await store(world, done)
        for query in queries:
            if query.away not in (0, query.by) and query is queries[-1]:
                world.kill(f"n{query.away}")
            hears_all = consistency == "available" and len(world.running) == nodes
            await check(world.nodes[f"n{query.by}"].services, query, possible, hears_all=hears_all)
        for name in world.running:
            world.nodes[name].stop(is_dark=True)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(nominations, "SLICE_ROWS", step_rows)
        patch.setattr(nominations, "STEP_ROWS", 2 * step_rows)
        patch.setattr(nominees, "MATCHED_SIZE_BYTES_MAX", 4 * step_rows)
        run_virtually(main())
