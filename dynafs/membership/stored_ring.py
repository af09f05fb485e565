"""The ring of a node that is not running, and whether that node can afford to lose its index.

The index has the ring only after the first ring change, and may be what is lost. So each start also writes it to a
file.
"""

from contextlib import closing, suppress
from pathlib import Path

from dynafs.config import Settings
from dynafs.errors import DynafsError, StoreRefused
from dynafs.membership.ring_register import STATE_FACT
from dynafs.ring.transition import RingState
from dynafs.storage.directory import RING_FILE, write_durably
from dynafs.storage.disk import Index
from dynafs.storage.index.read_only_index import ReadOnlyIndex
from dynafs.storage.offline_repair import is_index_lost
from dynafs.wire.ring import decode_ring_state, encode_ring_state


def write_ring_file(directory: Path, state: RingState) -> None:
    """Update the file if the disk allows it. A running node does not need it."""
    path, data = directory / RING_FILE, encode_ring_state(state)
    with suppress(OSError):
        if not path.exists() or path.read_bytes() != data:
            write_durably(path, data)


def stored_ring(directory: Path, index: Index) -> RingState | None:
    """Return the latest ring that a data directory has, None if it has none."""
    with suppress(DynafsError):
        if (data := index.get("node", STATE_FACT.encode())) is not None:
            return decode_ring_state(data)
    with suppress(DynafsError, OSError):
        return decode_ring_state((directory / RING_FILE).read_bytes())
    return None


def is_single_copy(settings: Settings) -> bool:
    """Return whether no other node has this node's records. Raises OSError."""
    if settings.cluster.members:
        return settings.cluster.n == 1
    # A node that joined through seeds ignores the n in its settings.
    directory = Path(settings.node.data_dir)
    with closing(ReadOnlyIndex(directory / "index")) as index:
        state = stored_ring(directory, index)
    return (settings.cluster.n if state is None else state.ring.n) == 1


def check_index_is_replaceable(settings: Settings) -> None:
    """Raise StoreRefused if the only copy of the records is missing: the node would answer 404 for all its files."""
    directory = Path(settings.node.data_dir)
    if is_index_lost(directory) and is_single_copy(settings):
        raise StoreRefused(
            f"{directory / 'index'} is missing or empty, and with cluster.n = 1 no other node has its records; "
            "put it back, or give up this node's files with `dynafs storage rebuild-index --from-scratch`"
        )
