"""One history: faults, the schedule of all steps, and the checks after each."""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from itertools import combinations

from tests.suites.model.absence.cluster import (
    NOTHING,
    SKEW,
    STALLS,
    Failure,
    Node,
    Task,
    Violation,
    need,
    newest,
    require,
)
from tests.suites.model.absence.plots import PLOTS
from tests.suites.model.absence.returns import Returns

STRONG, WEAK = ((2, 2),), ((3, 1), (1, 1))
FAULTS = ("cut", "heal", "out", "learn", "idle", "lose", "snapshot", "roll_back")
JOBS = ("collect", "switch", "delete", "create", "reap", "repair", "rebuild", "refill", "come_back")
ANYTHING = (*FAULTS, *JOBS, "commit", "read")
#: What a seed relies on the absence for, and what else it does often. `Run.act` explains the words.
RELIANCES = ("collect", "collect", "collect commit", "switch", "switch commit", "delete create", "rebuild collect")
HABITS = (
    "lose refill",
    "X.snapshot X.roll_back refill",
    "X.repair repair",
    "X.read",
    "X.commit",
    "X.out",
    "reap",
    "idle",
)
PAUSES = ("commit", "store", "prepare", "enlist", "finish", "drop", "begin", "end", "judge", "pull", "compare")


class Run(Returns):
    absent: Node
    #: the steps at which tasks pause often, and the chance of a pause at the others
    pauses: Sequence[str] = ()
    pause_rate = 0.0

    def fault(self, kind: str, node: Node) -> None:
        if kind in ("cut", "heal"):
            node.is_cut = kind == "cut"
        elif kind == "out":
            self.put_out(self.random.choice([one for one in self.nodes if one is not node]), node)
        elif kind == "learn":
            need(not node.is_cut)
            self.learn(node, self.ring)
        elif kind == "idle":
            self.now += 2 * SKEW
        elif kind == "snapshot":
            node.snapshot = node.record
        else:
            self.lose_disk(node, is_rolled_back=kind == "roll_back")

    def check(self) -> None:
        ring, bucket = self.ring, self.bucket
        for node in self.nodes:
            if node not in ring.away and not node.is_unswept:
                require(node.record.uploads <= self.chunks.keys(), "a version has no chunks")
        if bucket and not bucket.is_available:
            records = [node.record for node in self.serving(ring) if not node.is_refilling]
            for some in combinations(records, bucket.r):
                self.check_shown(version := self.shown(newest(some)), self.settled)
                self.check_bucket(version)

    def advance(self, task: Task, pause: str = "") -> None:
        """Run a task until it ends or pauses."""
        is_over = True
        with suppress(Failure):
            for name in task.steps:
                self.now += 1
                if name == "wait" or self.random.random() < (0.5 if name in (pause, *self.pauses) else self.pause_rate):
                    task.stalled_until, is_over = self.turn + self.random.choice(STALLS), False
                    break
        self.end(lambda one: one is task and is_over)
        self.check()

    def act(self, word: str) -> None:
        """Let the tasks go on whose pause is over, then begin a request, a job or a fault.

        word: `[NODE.]KIND[@STEP]`. X is the member that goes out. The task may pause at the step.
        """
        self.turn += 1
        for task in list(self.tasks):
            if task.stalled_until <= self.turn and task in self.tasks:
                self.advance(task)
        name, _, word = word.rpartition(".")
        kind, _, step = word.partition("@")
        node = self.random.choice(self.candidates(name, kind) or self.nodes)
        if kind in FAULTS:
            with suppress(Failure):
                self.fault(kind, node)
            self.check()
        elif kind == "commit" or not any(task.node is node and task.kind == kind for task in self.tasks):
            self.advance(self.begin(node, getattr(self, kind)(node), kind), step)

    def candidates(self, name: str, kind: str) -> list[Node]:
        if name:
            return [self.absent] if name == "X" else [node for node in self.nodes if node.name == name]
        if kind == "refill":
            return [node for node in self.nodes if node.is_refilling]
        if kind == "come_back":
            return list(self.ring.away)
        if kind in ("commit", "lose", "reap"):
            return list(self.ring.owners)
        return [node for node in self.nodes if node is not self.absent]

    def follow(self, plot: str) -> None:
        """Go through a plot. Chance picks the kinds of writes, the clocks, the lost messages and the pauses."""
        choice = self.random.choice
        self.quorums = WEAK if plot.startswith("weak") else STRONG
        self.late_rate, self.delete_rate, self.condition_rate = choice((0, 0.3)), choice((0.1, 0.5)), 0.4
        self.absent = self.nodes[0]
        self.act("create")
        for node in self.nodes:
            node.cache = self.bucket
        for words in PLOTS[plot].split():
            word = choice(words.split("|"))
            self.loss_rate = 0.5 * word.endswith("?")
            self.act(word.removesuffix("?"))

    def improvise(self) -> None:
        """Two absences, since chance alone seldom gets through one. Each seed has its own mix of work and faults."""
        choice, sample = self.random.choice, self.random.sample
        self.quorums = choice((STRONG, STRONG, STRONG, STRONG, WEAK, STRONG * 2 + WEAK))
        self.pauses = sample(PAUSES, choice((0, 1, 2)))
        self.pause_rate, self.late_rate, noise = choice((0, 0, 0.03)), choice((0, 0.3)), choice((0, 0.1, 0.3))
        self.delete_rate, self.condition_rate = choice((0.1, 0.5)), choice((0, 0.3, 0.7))
        habits = " ".join(sample(HABITS, choice((0, 1, 2, 3)))).split()
        for _ in range(2):
            self.absent, relies = choice((*self.ring.owners, *self.nodes)), choice(RELIANCES).split()
            for first, words, loss_rate in (
                ("create", ["commit", "commit", "X.commit"], choice((0.1, 0.4))),
                ("X.cut", ["X.commit"], 0.1),
                ("X.out", [*relies * 3, "X.commit"], choice((0, 0.2))),
                ("X.heal", [*relies, "commit", "X.come_back", "X.come_back"], choice((0, 0.3))),
                ("X.come_back", ["commit", "read", "read", "come_back", "heal", "refill", *relies], 0.2),
            ):
                self.loss_rate = loss_rate
                self.act(first)
                for _ in range(self.random.randint(0, 2 * len(words) + 1)):
                    self.act(choice(ANYTHING if self.random.random() < noise else words + habits))

    def rest(self) -> None:
        """Faults end. Every member gets in, and what was acknowledged is still there."""
        self.pauses, self.pause_rate, self.loss_rate = (), 0, 0
        for node in self.nodes:
            node.is_cut = False
        while self.tasks:
            self.advance(self.random.choice(self.tasks))
        self.bucket = self.bucket and self.bucket._replace(mark=0)
        for _ in range(4):
            self.now += 2 * SKEW
            for node in self.nodes:
                for kind in ("come_back", "refill"):
                    for one in self.nodes:
                        self.learn(one, self.ring)
                    self.advance(self.begin(node, getattr(self, kind)(node), kind))
            if not self.ring.away and not any(node.is_refilling for node in self.nodes):
                break
        else:
            require(False, "a return or a refill does not end")
        last = self.shown(newest(node.record for node in self.nodes))
        require(last.stamp >= self.acknowledged.stamp, "an acknowledged write is lost")
        self.check_bucket(last)
        if self.bucket and not self.bucket.is_available and last is not NOTHING:
            self.check_shown(last, self.settled)
            self.take_effect(last)


def plot_of(seed: int) -> str:
    """Return the plot for a seed. Every second one has none."""
    return list(PLOTS)[seed // 2 % len(PLOTS)] if seed % 2 else ""


def violation(seed: int, seen: Counter[str], plant: str = "", plot: str = "") -> str:
    """Run one history; return the guarantee that it breaks, empty if none. plant: rules to break, joined by `+`."""
    run = Run(seed, set(plant.split("+")), seen)
    try:
        if plot:
            run.follow(plot)
        else:
            run.improvise()
        run.rest()
    except Violation as broken:
        return str(broken)
    return ""
