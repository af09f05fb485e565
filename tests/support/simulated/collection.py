"""Chunks with references in every state, and single runs of the collector, on the nodes of `replicas`."""

import asyncio

from dynafs.api.operating.jobs import JobStatus
from dynafs.cluster.jobs.job import Job
from dynafs.core.wire.segments import chunk_id_of
from tests.support.simulated.replicas import at, chunked_file, record

DAY_S = 86_400


async def reference(replica, state="young", *, body=None, key=None):
    """Store a chunk with the reference of a new upload, and return that.

    state: "young", "listed" (confirmed for a stored version), "released" (by a delete) or "guessed".
    """
    store = replica.store
    upload_id = replica.node.clock.random_bytes(16)
    key = key or replica.new_key()
    chunk_id = await replica.with_chunk(body or upload_id, key, upload_id)
    if state == "listed":
        await store.confirm_reference(chunk_id, upload_id, key, is_listed=True)
    elif state != "young":
        await store.release_reference(chunk_id, upload_id, is_guess=state == "guessed")
    return store.reference(chunk_id, upload_id)


def body_owned_by(replica, name):
    while True:
        body = replica.node.clock.random_bytes(16)
        if name in replica.world.owners(chunk_id_of(body)):
            return body


def version_of(one, **fields):
    """Return the version that the upload of a reference has committed."""
    return chunked_file(at(10), one.upload_id, one.chunk_id, **fields)


async def commit(one, *replicas):
    for replica in replicas:
        await replica.holding(record(version_of(one)), one.key)


def current(replica, one):
    """Return a reference as it is now, None if it is gone."""
    return replica.store.reference(one.chunk_id, one.upload_id)


def is_present(replica, one):
    return replica.store.chunk_state(one.chunk_id) == "present"


async def queue(replica):
    """Return {upload id: its entry in the collector's queue}."""
    return {entry.row[32:]: entry for entry in await replica.store.scan_queue(b"", 1000)}


async def is_in_grace(replica, one):
    entry = (await queue(replica)).get(one.upload_id)
    return entry is not None and replica.services.collector.grace.first_check_s(entry) is not None


def idle_job(replica):
    """Return a job on whose behalf a test can run one step of collection."""
    return Job(JobStatus("collection"), None, replica.node.clock, None)


def pass_time(replica, seconds):
    """Advance the date and the running time of all nodes, without the work that they would do meanwhile."""
    replica.world.sleep(days=seconds / DAY_S)
    for node in replica.world.nodes.values():
        node.services.collector.grace._offset_s += seconds


def note_handoff(replica):
    """Have a node act as if it had handed a record to its owners."""
    replica.services._hints.note_handoff()


async def collect(replica, *, is_routine=False):
    """Let the collector run once, by default as for an operator."""
    job = replica.services.collector.job
    status = job.status
    ended = status.runs + status.failures
    if is_routine:
        job.resume()
        job.run_soon()
    else:
        job.run_now()
    async with asyncio.timeout(120):
        while status.runs + status.failures == ended:
            await asyncio.sleep(0.05)
    assert status.state != "failed", status.last_error
    job.pause()


async def collect_twice(replica):
    """Make both checks, with the longest grace between them."""
    await collect(replica)
    pass_time(replica, replica.services.cluster.limits.unreleased_grace_s)
    await collect(replica)
