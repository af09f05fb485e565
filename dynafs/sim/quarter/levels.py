"""What the disks hold each day, and whether that levels off."""

from collections import Counter
from collections.abc import Sequence

from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken

SEGMENT_BYTES = "bytes of segments"
INDEX_BYTES = "bytes of the index"
INDEX_ROWS = "index rows"
#: Each start leaves one row forever, by which a restored disk is recognized (`storage.progress`).
START_ROWS = "rows of starts"
#: By this day, the tombstones of the first expired objects are gone.
SETTLED_DAY = 20
#: What a level may gain from one half of the later days to the other: a share, and some rows for each node.
GROWTH_SHARE_MAX = 0.1
GROWTH_ROWS_MAX = 3


def measure(world: World) -> Counter[str]:
    """Return {what: its amount on all disks}."""
    found = Counter[str]()
    for node in world.nodes.values():
        found[SEGMENT_BYTES] += sum(len(one.content) for one in node.platter.files.values())
        for family, table in node.platter.index.tables.items():
            for key, value in table.items():
                if family == "node" and key.startswith(b"run:"):
                    found[START_ROWS] += 1
                else:
                    found[f"rows of {family}"] += 1
                    found[INDEX_ROWS] += 1
                    found[INDEX_BYTES] += len(key) + len(value)
    return found


def peaks(days: Sequence[Counter[str]], what: str) -> tuple[int, int]:
    """Return the highest amounts in the two halves of the time from `SETTLED_DAY` on."""
    amounts = [one[what] for one in days[SETTLED_DAY:]]
    middle = len(amounts) // 2
    return max(amounts[:middle]), max(amounts[middle:])


def check_levels(days: Sequence[Counter[str]], nodes: int) -> None:
    """Raise PromiseBroken if anything keeps growing."""
    # A single node cannot repair a rotten chunk, and keeps a row for it as long as its object exists.
    expected = {START_ROWS, "rows of quarantine"} if nodes == 1 else {START_ROWS}
    growing = []
    for what in sorted(days[-1].keys() - expected):
        earlier, later = peaks(days, what)
        if later > (1 + GROWTH_SHARE_MAX) * earlier + GROWTH_ROWS_MAX * nodes:
            growing.append(f"{what} from {earlier} to {later}")
    if growing:
        raise PromiseBroken("levels", f"these keep growing: {', '.join(growing)}")
