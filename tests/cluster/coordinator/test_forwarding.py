"""Writes through a node without a replica: when it sends them to an owner, and that none is carried out twice."""

import asyncio
from functools import partial
from itertools import permutations

import pytest

from dynafs.cluster.coordinator.commit_gate import CommitGate
from dynafs.cluster.coordinator.forwarding import REFUSALS_MAX, SIBLINGS_MAX, LeftOut, may_be_written
from dynafs.cluster.coordinator.non_owner import CONTEXT_ENTRIES_MAX
from dynafs.cluster.coordinator.shared_ceilings import RENEWED_MS
from dynafs.cluster.coordinator.summary import Summary
from dynafs.core.causality import Stamp
from dynafs.core.causality.clock import CEILING_LEAD_MS
from dynafs.core.files import FileName, Record
from dynafs.core.files.history.fields import History
from dynafs.core.files.version import EMPTY
from dynafs.core.files.versioning import UNVERSIONED
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.core.wire.messages.records import (
    CommitIf,
    CommitVersion,
    ProbeCommit,
    ReadSummary,
    StoreRecord,
    SummaryReply,
)
from dynafs.core.wire.records import encode_record, encode_version
from dynafs.errors import (
    BucketStateInvalid,
    ClockSkewed,
    NotFound,
    NotSupported,
    OutcomeUnknown,
    Overloaded,
    Overtaken,
    PeerOutdated,
    PeerOverloaded,
    PeerTimeout,
    PreconditionFailed,
    RequestTooLarge,
    RetentionInvalid,
    RingBehind,
    RingOutdated,
    TooManyActors,
    TooManySiblings,
    VersionLocked,
    WriteQuorumLost,
)
from dynafs.local.ports import Answer
from tests.support.scripted_nodes import (
    AVAILABLE,
    OWNERS,
    STRONG,
    TIMEOUT_S,
    Line,
    acting_for,
    broken,
    client,
    delayed,
    draft,
    each,
    lost_write,
    on_nodes,
    outcome_of,
    preceded,
    refused,
    reply_lost,
    settle,
    silent,
    text_of,
    timed,
    unsent,
)

four_nodes = on_nodes(nodes=4)


async def forward(nodes, key, policy=STRONG):
    """Write through n4, which has to forward because it gets no summary."""
    with nodes.script(ReadSummary, **each(OWNERS, broken)):
        return await outcome_of(nodes.write(key, "new", "n4", policy))


def failing(error):
    async def fate(_):
        raise error

    return fate


@four_nodes
async def test_next_owner_gets_a_write_only_if_the_last_has_certainly_not_begun_it(nodes):
    not_begun = [
        unsent,
        failing(PeerOverloaded("too many calls", "n1")),
        failing(PeerOutdated("n1", "CommitVersion")),
        failing(RequestTooLarge("n1", "too large")),
        refused(RingBehind("stopping")),
        refused(RingOutdated("moved")),
        refused(TooManyActors(1)),
    ]
    for fate in not_begun:
        key = nodes.key()
        with nodes.script(CommitVersion, n1=fate):
            receipt = await forward(nodes, key)
        assert nodes.asked(CommitVersion) == ["n1", "n2"]
        assert all(nodes.record(key, name).newest == receipt.version for name in receipt.stored_on)
        with nodes.script(CommitVersion, **each(OWNERS, fate)):
            error = await forward(nodes, nodes.key())
        assert (lost_write(error), tuple(error.failures)) == ("not_written", OWNERS)
        assert nodes.asked(CommitVersion) == list(OWNERS)

    for fate in (reply_lost, failing(PeerTimeout("n1", 8)), broken, refused(ClockSkewed(2, 1))):
        with nodes.script(CommitVersion, n1=fate):
            assert lost_write(await forward(nodes, nodes.key())) == "unknown"
        assert nodes.asked(CommitVersion) == ["n1"]

    with nodes.script(CommitVersion, n1=delayed(2 * TIMEOUT_S, unsent)):
        assert lost_write(await forward(nodes, nodes.key())) == "not_written"
    assert nodes.asked(CommitVersion) == ["n1"]


@four_nodes
async def test_client_gets_the_error_of_the_owner(nodes):
    for error in (
        PreconditionFailed("If-Match", "etag"),
        NotFound("file", "demo/file"),
        VersionLocked("demo/file", "id", "it has a legal hold"),
        RetentionInvalid("retention", "too early"),
        TooManySiblings(SIBLINGS_MAX),
        OutcomeUnknown(),
        NotSupported("not here"),
        BucketStateInvalid("not now"),
        WriteQuorumLost(2, ["n1"], {"n2": "store_full", "n3": "store_full"}, "not_written"),
        WriteQuorumLost(2, ["n1"], {"n2": "store_full", "n3": "store_full"}, "unknown"),
    ):
        with nodes.script(CommitVersion, n1=refused(error)):
            found = await forward(nodes, nodes.key())
        assert (type(found), found.message, found.evidence) == (type(error), error.message, error.evidence)
        assert nodes.asked(CommitVersion) == ["n1"]
    with nodes.script(CommitVersion, n1=refused(Overloaded("busy"))):
        assert type(await forward(nodes, nodes.key())) is Overloaded


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (WriteQuorumLost(2, [], {}, "not_written"), False),
        (WriteQuorumLost(2, [], {}, "unknown"), True),
        (OutcomeUnknown(), True),
        (asyncio.CancelledError(), True),
        (ValueError(), True),
        (PreconditionFailed("If-Match", None), False),
        (LeftOut(), False),
    ],
)
def test_write_may_have_taken_effect_unless_its_error_rules_that_out(error, expected):
    assert may_be_written(error) == expected


@four_nodes
async def test_owner_commits_with_the_quorum_of_the_request(nodes):
    with nodes.script(StoreRecord, n3=delayed(0.05)):
        assert len((await forward(nodes, nodes.key(), STRONG.asking(w=3))).stored_on) == 3
    with nodes.script(StoreRecord, n2=broken, n3=broken):
        assert sorted((await forward(nodes, nodes.key(), AVAILABLE)).stored_on) == ["n1", "n4"]
        assert lost_write(await forward(nodes, nodes.key())) == "unknown"


@four_nodes
async def test_write_goes_to_the_first_owner_that_answers_a_probe(nodes):
    for fates, chosen in (
        ({"n1": delayed(0.05)}, "n1"),
        ({"n1": broken}, "n2"),
        (each(OWNERS, broken), "n1"),
        ({"n1": silent}, "n2"),
        ({"n1": silent, "n2": silent}, "n3"),
    ):
        with nodes.script(ProbeCommit, **fates):
            _, took_s = await timed(forward(nodes, nodes.key()))
        assert (nodes.asked(CommitVersion), took_s < 1) == ([chosen], True)


@four_nodes
async def test_node_without_a_replica_coordinates_unless_an_owner_is_better_placed(nodes):
    async def coordinator(key, condition=None):
        committer = nodes["n4"].committer
        if condition is None:
            await committer.commit(key, draft("new"), STRONG)
        else:
            await committer.commit_if(key, draft("new"), condition, STRONG)
        (sender,) = {call.sender for call in nodes.calls(StoreRecord)}
        await asyncio.sleep(0.02)
        return sender

    async def key_with_actors(count):
        key = nodes.key()
        context = {f"actor{number}": 1 for number in range(count - 1)}
        await nodes.plant_record(key, Record.of(context, [draft("old", nodes.stamp())]))
        return key

    assert await coordinator(nodes.key()) == "n4"
    assert await coordinator(nodes.key(), IF_ABSENT) == "n4"
    assert await coordinator(await key_with_actors(CONTEXT_ENTRIES_MAX)) == "n1"
    key = await key_with_actors(CONTEXT_ENTRIES_MAX - 1)
    assert [await coordinator(key), await coordinator(key)] == ["n4", "n4"]

    key = nodes.key()
    await nodes.promise(key, "n2", "n3", age_s=1)
    assert await coordinator(key, IF_ABSENT) == "n1"

    # Its next stamp needs a higher ceiling on a disk that hangs.
    await asyncio.sleep((RENEWED_MS + CEILING_LEAD_MS) / 1000 + 1)
    nodes.world.nodes["n4"].disk.resume_at_s = nodes.world.loop.time() + 2
    assert await coordinator(nodes.key()) == "n1"
    await asyncio.sleep(2)

    nodes.world.nodes["n4"].clock.offset_ms = 3_600_000
    assert await nodes["n4"].committer.read_to_replace(nodes.key(), STRONG) == (EMPTY, None)
    assert await coordinator(nodes.key()) == "n1"
    nodes.world.nodes["n4"].clock.offset_ms = 0


@four_nodes
async def test_write_that_may_be_stored_or_has_used_up_its_time_is_not_forwarded(nodes):
    with nodes.script(StoreRecord, n2=broken, n3=broken):
        assert lost_write(await outcome_of(nodes.write(nodes.key(), "new", "n4"))) == "unknown"
    assert not nodes.calls(CommitVersion)
    with nodes.script(ReadSummary, **each(OWNERS, delayed(TIMEOUT_S + 0.1, broken))):
        assert lost_write(await outcome_of(nodes.write(nodes.key(), "new", "n4"))) == "not_written"
    assert not nodes.calls(CommitVersion)


@four_nodes
async def test_write_that_was_overtaken_on_its_way_is_sent_again_while_its_client_waits(nodes):
    with nodes.script(CommitVersion, n1=[refused(Overtaken())] * REFUSALS_MAX), acting_for(client(Line("waiting"))):
        assert text_of((await forward(nodes, nodes.key())).version) == "new"
    requests = [call.request for call in nodes.calls(CommitVersion)]
    assert [bool(request.sent_ms) for request in requests] == [True] * REFUSALS_MAX + [False]
    assert len({request.commit_id for request in requests}) == len(requests)

    key = nodes.key()

    async def overtake():
        await asyncio.sleep(1)
        await nodes.plant(key, draft("other"), age_s=0)

    with nodes.script(CommitVersion, n1=[preceded(overtake)]), acting_for(client(Line("gone"))):
        assert isinstance(await forward(nodes, key), Overtaken)
    assert await nodes.read(key) == "other"


@four_nodes
async def test_write_that_an_owner_has_forwarded_to_itself_is_refused_only_if_its_client_has_gone(nodes):
    """n2 leaves a contended object to n1, which is stopping, and is then the next owner itself."""
    if_present = WriteCondition(if_match="*")

    async def write(presence):
        key = nodes.key()
        await nodes["n3"].committer.commit_if(key, draft("first"), IF_ABSENT, STRONG)

        async def overtake():
            await asyncio.sleep(1)
            with acting_for(None):
                await nodes.write(key, "other", "n3")

        fates = {"n1": refused(RingBehind("stopping")), "n2": [preceded(overtake)]}
        with nodes.script(CommitIf, **fates), acting_for(client(Line(presence))):
            outcome = await outcome_of(nodes["n2"].committer.commit_if(key, draft("new"), if_present, STRONG))
        assert "n2" in nodes.asked(CommitIf)
        return isinstance(outcome, Overtaken), await nodes.read(key)

    assert (await write("waiting"), await write("gone")) == ((False, "new"), (True, "other"))


@four_nodes
async def test_owner_runs_a_repeated_request_once_and_refuses_what_it_may_not_begin(nodes):
    def serve(name, commit_id, ring_version=1):
        request = CommitVersion(key, 2, 2, commit_id, ring_version=ring_version)
        return outcome_of(nodes[name].commit_service.serve(request, encode_version(draft("new"))))

    key = nodes.key()
    first, repeated = await asyncio.gather(serve("n1", b"a"), serve("n1", b"a"))
    assert first == repeated == await serve("n1", b"a")
    assert nodes.asked(StoreRecord) == list(OWNERS)
    stamps = [(await serve("n1", commit_id)).message.stamp for commit_id in (b"a", b"b", b"", b"")]
    assert stamps == sorted(set(stamps))

    version = nodes["n4"].cluster.view.version
    assert type(await serve("n4", b"c", version - 1)) is RingOutdated
    assert type(await serve("n4", b"d", version)) is RingBehind

    service = nodes["n1"].commit_service
    for commit_id, wait in ((b"e", service.drain), (b"f", partial(service.finish, 5))):
        with nodes.script(StoreRecord, n2=delayed(0.3), n3=delayed(0.3)):
            serving = asyncio.create_task(serve("n1", commit_id))
            await settle()
            serving.cancel()
            assert (await timed(wait()))[1] == pytest.approx(0.2, abs=0.05)
    assert type(await serve("n1", b"g")) is RingBehind
    assert await serve("n1", b"a") == first


def test_summary_has_the_newest_of_everything_that_any_owner_reports():
    def reply(promised, *versions):
        return Answer(SummaryReply(Stamp(promised, "p")), encode_record(Record.of({}, versions)) if versions else b"")

    versioned = draft("old", Stamp(1, "a"), history=History(1, 1))
    plain = draft("new", Stamp(2, "b"))
    for replies in permutations([reply(5), reply(3, versioned), reply(4, plain)]):
        assert Summary.of(replies) == Summary({"a": 1, "b": 2}, plain, True, Stamp(5, "p"))
    assert Summary.of([reply(5), reply(3)]) == Summary({}, None, False, Stamp(5, "p"))
    assert not Summary.of([reply(4, plain)]).has_history


async def test_drain_waits_for_the_commits_in_flight_of_its_bucket_and_for_no_later_one():
    async def look_up(_):
        return UNVERSIONED

    async def commit(bucket, may_end):
        with await gate.enter(FileName(bucket, "file").key):
            await may_end.wait()

    async def begin(work):
        task = asyncio.create_task(work)
        for _ in range(5):
            await asyncio.sleep(0)
        return task

    gate = CommitGate()
    gate.look_up = look_up
    ends = [asyncio.Event() for _ in range(5)]
    commits = [await begin(commit(*one)) for one in zip(["a", "a", "b", ".keys"], ends, strict=False)]
    drains = [await begin(gate.drain(bucket)) for bucket in ("a", "b", None)]
    commits.append(await begin(commit("a", ends[4])))
    for number, expected in ((0, [False] * 3), (2, [False, True, False]), (1, [True] * 3)):
        ends[number].set()
        await begin(asyncio.sleep(0))
        assert [drain.done() for drain in drains] == expected
    for end in ends:
        end.set()
    await asyncio.gather(*commits)
