"""Ring consensus between real nodes: a majority decides, decisions are durable, invalid messages are rejected."""

import asyncio

import pytest

from dynafs.cluster.membership import RingConsensus
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.transition import RingState, Step
from dynafs.core.wire.messages.ring import AcceptRing, LearnRing, PrepareRing, ReadRing
from dynafs.core.wire.ring import decode_ring_state, encode_ring_state
from dynafs.errors import PeerRefused, PeerTimeout, RingChanged, RingUndecided
from tests.support.waiting import until


def consensus(cluster, name: str):
    return cluster.nodes[name].services.consensus


def heavier(state: RingState) -> RingState:
    plan = make_plan(state.ring, [Change("weight", "n1", weight=2.0)], state.epoch_max + 1)
    return state.moving_to(plan.after)


async def pause_ring_jobs(cluster) -> None:
    """Pause the jobs that drive a ring change. A run that has begun could still propose a state."""
    jobs = [node.services.jobs["ring"] for node in cluster.nodes.values()]
    for job in jobs:
        job.pause()
    await until(lambda: all(job.status.state != "busy" for job in jobs))


async def test_decision_reaches_all_and_survives_a_restart(cluster) -> None:
    """All live members adopt a decided state at once, a stopped one when it returns. A ring change continues after a
    restart."""
    await pause_ring_jobs(cluster)
    first = consensus(cluster, "n1").state
    await cluster.stop("n3")
    moving = heavier(first)
    await consensus(cluster, "n2").propose(moving)
    assert consensus(cluster, "n1").state == moving
    with pytest.raises(RingChanged):
        await consensus(cluster, "n1").propose(heavier(first))
    await cluster.stop("n1", "n2")
    await cluster.launch("n1", "n3")
    assert consensus(cluster, "n1").state.version >= moving.version
    last = moving.advanced().advanced()
    await until(lambda: all(consensus(cluster, name).state == last for name in ("n1", "n3")))
    assert last.step is Step.STABLE


async def test_minority_cannot_decide(cluster) -> None:
    """The error names the members of which a majority must reply."""
    state = consensus(cluster, "n1").state
    await cluster.stop("n2", "n3")
    with pytest.raises(RingUndecided, match="a majority of n1, n2, n3 must reply") as raised:
        await consensus(cluster, "n1").propose(heavier(state))
    assert raised.value.evidence["outcome"] == "unknown"
    assert consensus(cluster, "n1").state == state


async def test_one_of_two_concurrent_proposals_wins(cluster) -> None:
    """The other proposer gets RingChanged."""
    await pause_ring_jobs(cluster)
    first = consensus(cluster, "n1").state
    other = first.moving_to(make_plan(first.ring, [Change("zone", "n2", zone="attic")], first.epoch_max + 1).after)
    outcomes = await asyncio.gather(
        consensus(cluster, "n1").propose(heavier(first)),
        consensus(cluster, "n2").propose(other),
        return_exceptions=True,
    )
    assert [type(one) for one in outcomes if one is not None] == [RingChanged]
    states = [consensus(cluster, name).state for name in cluster.names]
    await until(lambda: len({encode_ring_state(consensus(cluster, name).state) for name in cluster.names}) == 1)
    assert states[0].version == 2


@pytest.mark.parametrize("completed_by", ["another node", "a later attempt"])
async def test_own_state_is_no_conflict_whoever_completes_the_vote(cluster, completed_by: str) -> None:
    """Else an operator would be told to plan again after a commit that has taken effect."""
    await pause_ring_jobs(cluster)
    services, other = cluster.nodes["n1"].services, cluster.nodes["n2"].services
    staged = services.consensus.state.staging(Change("weight", "n1", weight=2.0))
    told = set()

    async def call(node: str, request, body: bytes = b""):
        """Only n2 gets the first request to accept the state."""
        if isinstance(request, AcceptRing) and request.round == 1 and node != "n2":
            if completed_by == "another node":
                await until(lambda: other.register.pending or other.consensus.state == staged)
                other.jobs["ring"].run_now()
                await until(lambda: services.consensus.state == staged)
            raise PeerTimeout(node, 1.0)
        answer = await services.cluster.call(node, request, body)
        if isinstance(request, LearnRing):
            told.add(node)
        return answer

    await RingConsensus("n1", services.register, call, services.clock).propose(staged)
    assert services.consensus.state == staged
    assert told == {"n2", "n3"}  # the next command may go to any node


async def test_invalid_ring_messages_are_rejected(cluster) -> None:
    """A damaged state, or one whose version differs from the request's, changes nothing."""
    caller, state = cluster.nodes["n1"].services.cluster, consensus(cluster, "n2").state
    good = encode_ring_state(heavier(state))
    for request, body in (
        (LearnRing(), good[:-1]),
        (LearnRing(), b""),
        (AcceptRing(2, 1, "n1"), b"\1nonsense"),
        (AcceptRing(3, 1, "n1"), good),
    ):
        with pytest.raises(PeerRefused):
            await caller.call("n2", request, body)
    assert consensus(cluster, "n2").state == state
    reply = await caller.call("n2", PrepareRing(1, 9, "late"))
    assert (reply.message.version, decode_ring_state(reply.body)) == (2, state)
    assert decode_ring_state((await caller.call("n2", ReadRing())).body) == state
