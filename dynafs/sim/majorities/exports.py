"""What `dynafs storage export` could restore from simulated disks, by its own rules for records, chunks and keys."""

from collections.abc import Collection, Iterable, Sequence
from contextlib import ExitStack
from typing import Any, cast

from dynafs.admin.export.keys import ExportKeys, decrypted
from dynafs.admin.export.merged import MergedSources
from dynafs.admin.export.source import Source
from dynafs.cluster.membership.ring_register import STATE_FACT
from dynafs.core.files import Version
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.ring import decode_ring_state
from dynafs.errors import DynafsError
from dynafs.sim.environment.medium import Platter, PlatterFile


def ring_on(platter: Platter) -> RingState | None:
    """Return the ring state on a disk, None before the first decision."""
    stored = platter.index.get("node", STATE_FACT.encode())
    return None if stored is None else decode_ring_state(stored)


def with_folders(platters: Iterable[Platter]) -> list[Platter]:
    """Return disks, and the folders that nodes have set aside on them."""
    return [one for platter in platters for one in (platter, *platter.aside, *platter.former)]


def unrestorable(
    bodies: dict[str, bytes], directories: Collection[Platter], master_keys: Sequence[bytes]
) -> dict[str, str]:
    """Return {value: why no export restores it}, of some {value of a write: its body}. A record counts in whichever
    directory it is: an operator can leave out those in which a later one has replaced it."""
    problems = dict.fromkeys(bodies, "no directory has its record")
    with ExitStack() as stack:
        sources = [_PlatterSource(one, stack) for one in directories]
        merged = MergedSources(sources)
        keys = ExportKeys(sources, master_keys, ())
        records = (record for source in sources for _, record in source.records(b"") if record is not None)
        for version in (one for record in records for one in record.files):
            if (value := version.metadata.get("value", "")) in problems:
                problems[value] = "its contents differ"
                try:
                    if _contents(version, merged, keys) == bodies[value]:
                        del problems[value]
                except DynafsError as error:
                    problems[value] = error.message
    return problems


def _contents(version: Version, merged: MergedSources, keys: ExportKeys) -> bytes:
    stored = merged.contents(version.as_stored)
    if version.envelope is None:
        return b"".join(stored)
    return b"".join(map(bytes, decrypted(keys.of(version.envelope), version.size_bytes, stored)))


class _Segments:
    def __init__(self, platter: Platter) -> None:
        self._files = platter.files

    def numbers(self) -> list[int]:
        return sorted(self._files)

    def open(self, number: int) -> PlatterFile:
        if number not in self._files:
            raise FileNotFoundError(number)
        return self._files[number]


class _PlatterSource(Source):
    """A simulated disk as a data directory."""

    identity = None

    def __init__(self, platter: Platter, stack: ExitStack) -> None:
        self._attach(stack, cast("Any", platter.index), cast("Any", _Segments(platter)), ring_on(platter))
        self._read_facts()
