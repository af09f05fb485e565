"""One simulated node as its peers see it: their requests, its replies, and the states of its disk and its ring."""

import asyncio
from dataclasses import replace
from functools import wraps
from inspect import signature
from itertools import count

import msgspec

from dynafs.core.causality.stamp import Stamp, hybrid_time
from dynafs.core.files import FileName, Manifest, Record, Version, VersionKind
from dynafs.core.ring.transition import Absence
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.records import PrepareRecord, StoreRecord
from dynafs.core.wire.records import encode_record
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import DynafsError
from dynafs.local.ports import Answer, Storing
from dynafs.local.storage.index.stored import stored_record
from dynafs.sim.environment.clock import EPOCH_MS
from tests.support.versioned_world import BUCKET, run_with_bucket

#: The outcome of a request that is not refused.
OK = "ok"
OUT = Absence(1)
RETURNING = Absence(1, returning_at=1)
UPLOAD = b"u" * 16
#: {watermark: a share of used space that reaches it}
USED_SHARES = {"": 0.0, "soft": 0.91, "hard": 0.96, "reserve": 0.99}


def at(tick, actor=None):
    """Return a stamp from the first millisecond of the world. By default, each tick has an actor of its own."""
    return Stamp(hybrid_time(EPOCH_MS) + tick, actor or f"actor-{tick}")


def file(stamp, **fields):
    return Version(stamp, VersionKind.FILE, **{"size_bytes": 1, "inline": b"x"} | fields)


def chunked_file(stamp, upload_id, *chunk_ids, **fields):
    manifest = Manifest(1, b"".join(chunk_ids))
    return Version(stamp, VersionKind.FILE, upload_id, len(chunk_ids), manifest=manifest, **fields)


def tombstone(stamp, **fields):
    return Version(stamp, VersionKind.TOMBSTONE, **fields)


def record(*versions, seen=()):
    """Return a record whose writer had seen the writes with these stamps."""
    return Record.of({stamp.actor: stamp.time for stamp in seen}, versions)


def upload(number):
    return number.to_bytes(16)


def encoded(body):
    if isinstance(body, Record):
        return encode_record(body)
    return body if isinstance(body, bytes) else msgspec.msgpack.encode(body, enc_hook=encode_record)


async def outcome(work):
    """Return OK, or the type of the error."""
    try:
        await work
    except DynafsError as error:
        return type(error)
    return OK


def outcome_of_call(function, *arguments, **named):
    try:
        function(*arguments, **named)
    except DynafsError as error:
        return type(error)
    return OK


class Replica:
    """A running node. Its background jobs are paused."""

    def __init__(self, bucket, name="n1"):
        self.bucket = bucket
        self.world = bucket.world
        self.name = name
        self.node = self.world.nodes[name]
        self._numbers = count()

    @property
    def services(self):
        return self.node.services

    @property
    def store(self):
        return self.node.store

    @property
    def ring_version(self):
        return self.services.cluster.view.version

    def peer(self, name):
        return Replica(self.bucket, name)

    def new_key(self, bucket=BUCKET):
        return FileName(bucket, f"file-{next(self._numbers):04}").key

    def stamp_in(self, seconds):
        """Return a stamp that is this far ahead of the node's clock."""
        return Stamp(hybrid_time(self.node.clock.wall_ms() + round(1000 * seconds)), "writer")

    async def ask(self, request, body=b"", sender=None):
        """Return the answer to a request, by default the node's own. Raises the node's error."""
        answer = self.services.gate.handle(sender or self.name, request, encoded(body))
        if isinstance(answer, Storing):
            await answer.future
            return Answer(Stored())
        return answer if isinstance(answer, Answer) else await answer

    async def outcome(self, request, body=b"", sender=None):
        return await outcome(self.ask(request, body, sender))

    async def write(self, key, sent, sender=None, **fields):
        """Return the outcome of a quorum write."""
        return await self.outcome(StoreRecord(key, ring_version=self.ring_version, **fields), sent, sender)

    async def copy(self, key, sent, sender=None):
        """Return the outcome of a repair."""
        return await self.outcome(StoreRecord(key), sent, sender)

    async def prepare(self, key, stamp, sender=None):
        return await self.outcome(PrepareRecord(key, stamp, self.ring_version), sender=sender)

    async def holding(self, held, key=None):
        """Put a record on the disk, past all checks, and return its key."""
        key = key or self.new_key()
        if held is not None:
            await self.store.put_record(key, encode_record(held))
        return key

    def held(self, key):
        """Return the durable record."""
        return stored_record(self.store.read_record(key))

    async def with_chunk(self, body, key=None, upload_id=UPLOAD):
        """Store a chunk, and return its id."""
        await self.store.put_chunk(chunk_id_of(body), upload_id, key or self.new_key(), body)
        return chunk_id_of(body)

    def rot(self, body):
        """Damage the stored copy of a chunk."""
        for segment in self.node.platter.files.values():
            if (offset := segment.content.find(body)) >= 0:
                segment.content[offset] ^= 1

    def stall_disk(self, seconds):
        self.node.disk.resume_at_s = self.world.loop.time() + seconds

    async def fill_disk(self, mark):
        self.node.platter.used_share = USED_SHARES[mark]
        await asyncio.sleep(2)
        assert self.store.reached_mark() == mark

    def see_ring(self, **changes):
        """Give this node another ring state, without the work that would follow from it."""
        register = self.services.register
        register.stored = replace(register.state, **changes)
        register.view = RingView(register.stored)

    def settle_promises(self):
        """Do what the job for ring changes does when it finds no open promise."""
        self.services._promises.note_settled(self.ring_version)

    async def roll_back(self, lost_before=0, *, is_swept=True):
        """Have the node find that its disk went back in time. It recovers the ring, but copies no records."""
        disk = self.services.disk
        await self.services.refill.close()
        disk.note_loss("a peer remembers more", disk.generation, lost_before)
        await self.services.register.abstain()
        if is_swept:
            await disk.note_swept()

    async def restart(self):
        """Cut the power, and start again."""
        self.world.cut_power(self.name)
        self.world.start(self.name)
        for job in self.services.jobs.by_name.values():
            job.pause()
        await self.world.wait_connected()


def on_nodes(nodes, n=None, **options):
    """Turn an async function into a test. Its first argument is n1; the others are fixtures or parameters."""
    n = n or nodes
    options = {"nodes": nodes, "n": n, "r": (n + 1) // 2, "w": n // 2 + 1} | options

    def decorate(test):
        @wraps(test)
        def run(**arguments):
            run_with_bucket(lambda bucket: test(Replica(bucket), **arguments), **options)

        whole = signature(test)
        run.__signature__ = whole.replace(parameters=list(whole.parameters.values())[1:])
        del run.__wrapped__
        return run

    return decorate
