"""Transitions: in any order of events, a read returns every write that was acknowledged before it began."""

import random
from dataclasses import dataclass, field, replace

import pytest

from dynafs.core.ring import Member, Ring, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.transition import RingState, Step
from dynafs.core.wire.ring import encode_ring_state
from dynafs.errors import ChangeRefused, RingError

N = 3


def members(*names: str) -> tuple[Member, ...]:
    return tuple(Member(name, name) for name in names)


def one_partition(epoch: int, owners: tuple[str, ...]) -> Ring:
    return Ring(epoch, N, members(*sorted(owners)), (owners,))


@dataclass
class World:
    """One file in one partition. Nodes hold sets of writes, coordinators need quorums, and all steps are interleaved.

    states: every decided state by its version. known: {node: its version}. held: {node: writes}.
    """

    rng: random.Random
    r: int
    w: int
    states: list[RingState]
    known: dict[str, int] = field(default_factory=dict)
    held: dict[str, set[int]] = field(default_factory=dict)
    done: set[tuple[int, str]] = field(default_factory=set)
    ended: set[int] = field(default_factory=set)
    writes: int = 0
    reads: int = 0

    @property
    def state(self) -> RingState:
        return self.states[-1]

    def learn(self, node: str, version: int) -> None:
        self.known[node] = max(self.known.get(node, 0), version)
        self.held.setdefault(node, set())

    def accepts(self, node: str, version: int) -> bool:
        """A node adopts the version of a call if it is newer, and rejects the call if it is older."""
        if self.known.get(node, 0) <= version:
            self.learn(node, version)
            return True
        return False

    def reach(self, nodes: tuple[str, ...], version: int, needed: int, writes: set[int]) -> list[str] | None:
        """Call owners in any order until enough have replied. Writes can remain on nodes even without a quorum."""
        answered: list[str] = []
        for node in self.rng.sample(nodes, len(nodes)):
            if self.rng.random() < 0.25 or not self.accepts(node, version):
                continue
            self.held[node] |= writes
            answered.append(node)
            if len(answered) == needed:
                return answered
        return None

    def a_state(self) -> RingState:
        """Return a recent state, as a slow coordinator could still use it."""
        return self.rng.choice(self.states[-3:])

    def write(self) -> None:
        self.writes += 1
        self.store(self.a_state(), {self.writes})

    def store(self, state: RingState, writes: set[int]) -> None:
        if None not in [self.reach(nodes, state.version, self.w, writes) for nodes in state.writers(0)]:
            self.ended |= writes

    def read(self) -> None:
        state, must_see = self.a_state(), set(self.ended)
        answered = self.reach(state.readers(0), state.version, self.r, set())
        if answered is not None:
            self.reads += 1
            seen = set().union(*(self.held[node] for node in answered))
            assert must_see <= seen, f"{state.version} {state.step} missed {must_see - seen}"
            # The returned writes must be stored at a write quorum first.
            self.store(state, seen)

    def pull(self) -> None:
        """A new owner pulls from r old owners that have the moving state."""
        state = self.state
        wanted = [node for node in state.newest.owners[0] if 0 in state.pulls(node)]
        if not wanted:
            return
        node = self.rng.choice(wanted)
        sources = self.rng.sample(state.ring.owners[0], self.r)
        for source in sources:
            self.learn(source, state.version)
            self.held.setdefault(node, set()).update(self.held[source])
        self.learn(node, state.version)
        self.done.add((0, node))

    def decide(self) -> None:
        """Take the next step if its condition holds; otherwise start or cancel a transition."""
        state = self.state
        if state.step is Step.STABLE:
            names = self.rng.sample(["a", "b", "c", "d", "e", "f"], N)
            if set(names) != set(state.ring.owners[0]):
                self.states.append(state.moving_to(one_partition(state.epoch_max + 1, tuple(names))))
                self.done.clear()
        elif state.step is Step.MOVING:
            if state.is_pulled(self.done, self.r):
                self.states.append(state.advanced())
            elif self.rng.random() < 0.1:
                self.states.append(state.cancelled())
        elif state.is_known_to_enough([n for n, known in self.known.items() if known >= state.version], self.r):
            self.states.append(state.advanced())

    def run(self, steps: int) -> None:
        actions = [self.write, self.read, self.read, self.pull, self.decide, self.spread]
        for _ in range(steps):
            self.rng.choice(actions)()

    def spread(self) -> None:
        self.learn(self.rng.choice(self.state.nodes), self.state.version)


def world(seed: int, r: int = 2, w: int = 2) -> World:
    made = World(random.Random(seed), r, w, [RingState.first(one_partition(1, ("a", "b", "c")))])
    for node in "abc":
        made.learn(node, 1)
    return made


@pytest.mark.parametrize(("r", "w"), [(2, 2), (1, 3), (3, 1), (3, 3)])
def test_reads_see_every_write_that_ended(r: int, w: int) -> None:
    """Reads stay correct with coordinators on three neighbouring versions, lost messages, and any order of steps."""
    versions = reads = 0
    for seed in range(200):
        made = world(seed, r, w)
        made.run(400)
        versions, reads = versions + made.state.version, reads + made.reads
    assert versions > 600
    assert reads > 2000


@pytest.mark.parametrize(
    ("method", "replacement"),
    [
        ("is_pulled", lambda *_: True),
        ("is_known_to_enough", lambda *_: True),
        ("readers", lambda self, partition: self.newest.owners[partition]),
        ("writers", lambda self, partition: (self.newest.owners[partition],)),
        ("pulls", lambda self, node: [0] if node in self.newest.owners[0] and node not in self.ring.owners[0] else []),
    ],
)
def test_every_rule_is_needed(method: str, replacement, monkeypatch: pytest.MonkeyPatch) -> None:
    """Without any one of the rules, some read misses a write."""
    monkeypatch.setattr(RingState, method, replacement)
    if method == "pulls":
        # Owners that remain owners count as if they had pulled everything.
        monkeypatch.setattr(
            RingState,
            "is_pulled",
            lambda self, done, r: (
                sum(n not in self.ring.owners[0] and (0, n) not in done for n in self.newest.owners[0]) < r
            ),
        )
    with pytest.raises(AssertionError, match="missed"):
        run_many()


def run_many() -> None:
    for seed in range(500):
        world(seed).run(400)


def test_states_follow_one_another() -> None:
    """Invalid successions are rejected; epochs are used only once."""
    first = RingState.first(place(members("a", "b", "c", "d"), 16, N))
    bigger = place(members("a", "b", "c", "d", "e"), 16, N, first.ring, epoch=2)
    moving = first.moving_to(bigger)
    assert (moving.version, moving.step, moving.nodes) == (2, Step.MOVING, ("a", "b", "c", "d", "e"))
    assert all(len(moving.writers(p)) == 2 for p in moving.pulls("e"))
    assert moving.gains("e") == moving.pulls("e")
    assert all(moving.gains(node) == [] != moving.pulls(node) for node in "abcd")
    with pytest.raises(RingError, match="already under way"):
        moving.moving_to(bigger)
    cancelled = moving.cancelled()
    assert (cancelled.ring, cancelled.step) == (first.ring, Step.STABLE)
    with pytest.raises(RingError, match="next one is 3"):
        cancelled.moving_to(bigger)
    with pytest.raises(RingError, match="cannot be cancelled"):
        moving.advanced().cancelled()
    last = moving.advanced().advanced()
    assert (last.ring, last.version, last.epoch_max) == (bigger, 4, 2)
    with pytest.raises(RingError, match="no next step"):
        last.advanced()
    staged = moving.staging(Change("leave", "a"))
    assert [str(one) for one in staged.advanced().advanced().staged] == ["leave a"]
    assert staged.cleared().staged == ()
    with pytest.raises(ChangeRefused, match="leave a: a is already staged to leave"):
        staged.staging(Change("leave", "a"))
    with pytest.raises(RingError, match="fixed"):
        first.moving_to(place(members("a", "b", "c"), 8, N, epoch=2))


@pytest.mark.everyday
def test_state_gets_a_later_format_once_a_code_is_staged_and_keeps_it_after_its_use() -> None:
    """Older nodes refuse that format, instead of misreading the ring."""
    plain = RingState.first(place(members("a", "b", "c"), 16, N))
    staged = plain.staging(Change("code", "", code="4+2"))
    used = replace(plain, has_used_code=True)
    formats = [encode_ring_state(state)[0] for state in (plain, staged, staged.cleared(), used)]
    assert formats == [1, 3, 1, 3]
