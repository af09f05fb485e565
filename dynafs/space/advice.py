"""What frees each part, and what to do first about a disk that is full."""

import math
from collections.abc import Collection, Mapping, Sequence
from operator import attrgetter

from dynafs.api.operating.space import BucketSpace, DeletedData, Space
from dynafs.api.sizes import human_size
from dynafs.space.meter import NodeSpace
from dynafs.space.parts import OBJECT_PARTS, TITLES, deleted_data

RECLAIM = "`dynafs space reclaim`"
#: Freeing less than this share of a disk is not worth an operator's while, and compaction may leave so much.
WORTHWHILE_SHARE = 0.02
#: Garbage of this share gives a full disk room again, so nobody should delete more before it has gone.
ENOUGH_SHARE = 0.05
NAMED_MAX = 3
#: {part: the files that hold it}, which matters with a separate index device.
_HELD_IN = {"deleted": "segments", "dead": "segments", "dead_index": "index", "aside": "aside", "logs": "logs"}


def remedies(
    buckets: Sequence[BucketSpace],
    deleted: DeletedData,
    nodes: Mapping[str, NodeSpace],
    now_ms: int,
    unruled: Collection[str] = (),
) -> dict[str, str]:
    """Return {part: what frees it}. A command names the bucket that has most of the part.

    unruled: buckets known to have no lifecycle rule for all objects. A change would be merged into it, and enable it.
    """

    def largest(field: str) -> str:
        having = [one for one in buckets if getattr(one, field)]
        return max(having, key=attrgetter(field)).bucket if having else "BUCKET"

    if (bucket := largest("versions_bytes")) in unruled:
        versions = f"`dynafs lifecycle {bucket} --keep-noncurrent 1`, or with --noncurrent-days"
    else:
        versions = f"review the rules that `dynafs lifecycle {bucket}` shows"
    folders = [f"{path} on {node}" for node, one in nodes.items() for path in one.files.aside]
    return {
        "current": "`dynafs rm -r BUCKET/FOLDER`",
        "versions": versions,
        "uploads": f"`dynafs uploads {largest('uploads_bytes')} --abort`",
        "redundancy": "goes with the objects",
        "deleted": wait_in_words(deleted, now_ms),
        "dead": RECLAIM,
        "dead_index": RECLAIM,
        "checkpoints": "shrink with the index",
        "hints": "start the nodes that `dynafs hints status` names",
        "logs": "lower audit.files_max",
        "aside": f"if no objects are missing, delete {_some(folders)}",
    }


def wait_in_words(deleted: DeletedData, now_ms: int) -> str:
    """Return when deleted data is freed, and how to have that sooner."""
    if deleted.awaited:
        return f"held up by {_some(deleted.awaited)}; start what is down, then run {RECLAIM}"
    if deleted.is_reclaiming:
        return f"being freed now; {RECLAIM} shows how far"
    if deleted.until_unix_ms is None:
        return f"freed by garbage collection, or now with {RECLAIM}"
    return f"freed in about {max(math.ceil((deleted.until_unix_ms - now_ms) / 60_000), 1)} min, or now with {RECLAIM}"


def hidden_in_words(deleted: DeletedData, uploads: Mapping[str, int], now_ms: int) -> list[str]:
    """Return a line for each use of space that no listing of objects shows. uploads: {bucket: bytes}."""
    lines = []
    if deleted.size_bytes:
        lines.append(f"{human_size(deleted.size_bytes)} of deleted data: {wait_in_words(deleted, now_ms)}")
    if buckets := sorted(filter(None, uploads), key=lambda one: -uploads[one]):
        sizes = _some([f"{human_size(uploads[one])} in {one}" for one in buckets])
        lines.append(f"incomplete uploads take {sizes}: `dynafs uploads` lists and aborts them")
    return lines


def cure_of(node: str, space: Space, nodes: Mapping[str, NodeSpace], now_ms: int) -> str:
    """Return what to do about the fullest file system of a node, empty if it was not measured."""
    disks = [one for one in space.file_systems if node in one.nodes and one.size_bytes]
    if not disks:
        return ""
    disk = min(disks, key=lambda one: one.free_bytes / one.size_bytes)
    number = next(one.number for one in nodes[disk.nodes[0]].files.devices if one.path == disk.path)
    sharing, where = {name: nodes[name] for name in disk.nodes}, f"the disk of {_some(disk.nodes)}"
    deleted = deleted_data((one.waiting for one in sharing.values()), now_ms)
    uses = {use for one in sharing.values() for on in one.files.devices if on.number == number for use in on.uses}
    how = remedies(space.buckets, deleted, sharing, now_ms) | {"versions": space.part("versions").remedy}

    def held(*parts: str) -> int:
        here = [part for part in parts if part not in _HELD_IN or _HELD_IN[part] in uses]
        return min(sum(one.parts[part] for one in sharing.values() for part in here), disk.own_bytes)

    garbage_bytes = held("deleted", "dead", "dead_index")
    when = how["deleted"] if held("deleted") else f"freed by compaction, or now with {RECLAIM}"
    coming = f"{human_size(garbage_bytes)} of deleted data is on its way off {where}: {when}"
    if garbage_bytes >= ENOUGH_SHARE * disk.size_bytes:
        return coming
    # Objects spread evenly, so each kind has the same share of every disk.
    scale = held("contents") / max(sum(space.part(part).size_bytes for part in OBJECT_PARTS), 1)
    sizes = {part: round(scale * space.part(part).size_bytes) for part in ("versions", "uploads")}
    sizes |= {part: held(part) for part in ("aside", "hints", "logs")}
    steps = [
        (size, f"free {human_size(size)} of {TITLES[part]} on {where}: {how[part]}") for part, size in sizes.items()
    ]
    steps.append((garbage_bytes, coming))
    others = "other programs, or nodes that were not measured," if space.missing else "other programs"
    steps.append(
        (disk.other_bytes, f"{others} take {human_size(disk.other_bytes)} of {where}: free space there, or add a disk")
    )
    size_bytes, step = max(steps)
    if size_bytes >= WORTHWHILE_SHARE * disk.size_bytes:
        return step
    current = human_size(round(scale * space.part("current").size_bytes))
    return f"current objects take {current} of {where}: add a disk, or delete some; `dynafs space` shows their buckets"


def _some(names: Sequence[str]) -> str:
    return ", ".join(names[:NAMED_MAX]) + (f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else "")
