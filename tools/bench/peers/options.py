"""The sizes and time limits of a run."""

from dataclasses import dataclass, field


def _option(default: int, meaning: str) -> int:
    return field(default=default, metadata={"help": meaning})


@dataclass(frozen=True)
class Options:
    """Each field is a flag of the command. The aims hold for the defaults."""

    rounds: int = _option(3, "turns of each system in a request case")
    seconds: int = _option(2, "length of a turn; twice that for PUTs of 16 MiB")
    get_mib: int = _option(256, "most data that the GETs of one case choose from")
    uploads: int = _option(80, "concurrent uploads of 6 MiB through one node in put_many")
    page_files: int = _option(1000, "entries of a listing, and files of a DeleteObjects; at most 1000")
    disk_mib: int = _option(256, "data of each disk case")
    rest_seconds: int = _option(15, "disk use is at rest when it has not changed for this long")
    # A wiped node waits 12 s before it counts as refilled, so clients have to write for much longer than that.
    refill_mib: int = _option(6144, "data in files of 1 MiB to refill; a third of that in files of 128 KiB")
    heal_mib: int = _option(1024, "data in files of 1 MiB for heal_1m and refill_load")
    small_files: int = _option(200_000, "files of 1 KiB to count and to refill")
    delay_ms: int = _option(20, "round trip between the nodes in refill_delayed")
    watch_seconds: int = _option(30, "longest time to watch a peer's repair, or clients during a refill")
    limit_seconds: int = _option(300, "a fill, refill, census or wait for rest fails after this time")
