"""Work that a node has not finished when a run should be over."""

from dynafs.local.observe.supervision import name_of
from dynafs.sim.environment.world import World

#: Name prefixes of tasks that run or recur as long as their node. All other tasks must end.
FOR_EVER = ("job ", "watch for ", "refill", "RollbackWatch.", "connection to ")


def leftovers(world: World, name: str) -> str:
    """Return the unfinished work of a node, empty if there is none."""
    node = world.nodes[name]
    assert node.life is not None
    # The workers of a job have its name, and wait with it while it is paused.
    tasks = (name_of(task) for task in node.life.tasks if not task.get_name().startswith("job "))
    found = {
        "tasks": sorted(name for name in tasks if not name.startswith(FOR_EVER)),
        "calls": node.peers.open_count,
        "unwritten records": node.store.records.unwritten_count,
        "bytes of uploads": node.services.upload_buffers.held_bytes + node.services.sending.held_bytes,
        "bytes in the spool": node.store.spool.held_bytes,
        "bytes of downloads": node.services.downloads.held_bytes,
        "pins": len(node.services.files.pins.upload_ids()),
    }
    return ", ".join(f"{what}: {value}" for what, value in found.items() if value)
