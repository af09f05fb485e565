"""A client of one bucket with a trash: notes each write in the model, and compares each response with it."""

import math
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Literal

from dynafs.cluster.coordinator.author import Author, written_by
from dynafs.core.causality.stamp import COUNTER_BITS
from dynafs.core.files import FileName, Version
from dynafs.core.files.history.changes import Purge
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.errors import BucketStateInvalid, DynafsError, NotFound
from dynafs.objects.gateway import Attributes, BodyInfo, CopySource, Write
from dynafs.objects.gateway.authorization import ROOT_KEY
from dynafs.objects.gateway.history import Restore, Restored, RestoreOutcome
from dynafs.objects.past.undoing import ALL_CHANGES, Selection
from dynafs.services import Services
from dynafs.sim.assembling import PIECE_BYTES
from dynafs.sim.checks.history import History
from dynafs.sim.client import CLIENT_DELAY_S, SimClient, outcome_of, pieces_of
from dynafs.sim.deleting import DeleteEntry
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken, SimulationError
from dynafs.sim.trash.model import ABSENT, ANY, NULL, BucketModel, Change, Emptying, Instant, during

type Work[T] = Callable[[Services], Awaitable[T]]
FAILURES = (DynafsError, TimeoutError)
#: One is a prefix of the others, as it is of the names of its entries.
PATHS = ("a", "a/b", "ab", "c")
#: What a read gives for an object whose state was not kept.
NAMED = "named"
PAGE_FILES = 2
#: How long after its failure a write may still get a stamp, beside the delay of late messages.
LINGER_S = 8.0


class TrashClient:
    """Sends requests to any node, with one access key. Methods raise PromiseBroken for a wrong response."""

    def __init__(self, world: World, history: History, bucket: str, key: str = "client") -> None:
        self._world = world
        self._history = history
        self._connection = SimClient(world, history, key)
        self._key = key
        self.bucket = bucket
        self.model = history.trashed.setdefault(
            bucket, BucketModel(self.latest_ms(), is_ordered=bucket not in history.available)
        )

    async def call[T](self, kind: str, node: str, work: Work[T], subject: object = "") -> T:
        """Send a request, and count its outcome."""

        async def with_key(services: Services) -> T:
            with written_by(Author(self._key)):
                return await work(services)

        note = self._world.trace.note
        note(self._key, f"{kind} sent", (node, self.bucket, subject))
        try:
            result = await self._connection.ask(node, with_key)
        except FAILURES as error:
            self._history.count(f"{kind} {error.code if isinstance(error, DynafsError) else 'timeout'}")
            note(self._key, f"{kind} failed", (subject, repr(error)))
            raise
        self._history.count(f"{kind} done")
        note(self._key, f"{kind} done", (subject, result.stamp if isinstance(result, Version) else ""))
        return result

    def _slowest_ms(self) -> int:
        return min(node.clock.wall_ms() for node in self._world.nodes.values())

    def latest_ms(self) -> int:
        """Return a date that no write so far exceeds. After a restart, a node's stamps are ahead of its clock."""
        stamps = (node.services.stamps.peek() >> COUNTER_BITS for node in self._world.nodes.values())
        self._history.latest_ms = max(self._history.latest_ms, *stamps)
        return self._history.latest_ms

    def _begin(self, path: str | None, value: str, kind: Literal["add", "purge", "look"] = "add") -> Change:
        self.latest_ms()
        change = Change(kind, value, self._key, self._world.loop.time(), self._slowest_ms())
        if path is not None:
            self.model.files[path].changes.append(change)
        return change

    def _end(self, change: Change, version: Version | None = None) -> None:
        """Note that a change has taken effect, and the version that it has added, if the response has that."""
        change.returned_s = self._world.loop.time() - CLIENT_DELAY_S / 2
        change.earliest_ms = min(change.earliest_ms, self._slowest_ms())
        change.latest_ms = self.latest_ms()
        change.rank_ms = change.earliest_ms, change.latest_ms
        if version is not None:
            change.version_id = version.version_id or NULL
            change.latest_ms = version.written_time >> COUNTER_BITS
            rank_ms = version.stamp.wall_ms if version.history is None else change.latest_ms
            change.rank_ms = rank_ms, rank_ms
            self._history.latest_ms = max(self._history.latest_ms, rank_ms)
            if any(file.is_overlapped(change) for file in self.model.files.values()):
                change.latest_ms = max(change.latest_ms, self.latest_ms())

    def _fail(self, change: Change, error: Exception | None = None) -> None:
        """Note that a change has failed. Without an error, its outcome is unknown."""
        self._end(change)
        if error is not None and outcome_of(error) != "unknown":
            change.kind = "refusal"
            return
        change.returned_s = math.inf
        change.latest_ms += 1000 * (LINGER_S + self._world.options.network.late_s)
        change.rank_ms = change.earliest_ms, change.latest_ms

    async def _add(self, kind: str, node: str, path: str, change: Change, work: Work[Version]) -> bool:
        try:
            self._end(change, await self.call(kind, node, work, (path, change.value)))
        except FAILURES as error:
            self._fail(change, error)
        return change.is_certain

    async def put(self, node: str, path: str, size_bytes: int = 30, *, is_swap: bool = False) -> bool:
        """Write a new value of at least this size; return whether that was acknowledged.

        is_swap: read first, and write only if the object is still the same.
        """
        condition = None
        if is_swap:
            found = await self.look(node, path)
            condition = WriteCondition(upload_id=found.upload_id) if found else IF_ABSENT
        while size_bytes in self.model.values:
            size_bytes += 1
        value = self.model.values[size_bytes] = f"{self.bucket}.{size_bytes}"
        body = self._history.new_body(value, size_bytes)

        async def work(services: Services) -> Version:
            info = BodyInfo(len(body), metadata={"value": value})
            write = Write(FileName(self.bucket, path), condition)
            return (
                await services.gateway.put(write, info, pieces_of(body, PIECE_BYTES, CLIENT_DELAY_S))
            ).receipt.version

        return await self._add("put", node, path, self._begin(path, value), work)

    async def delete(self, node: str, path: str) -> bool:
        """Delete an object; return whether that was acknowledged."""

        async def work(services: Services) -> Version:
            return (await services.gateway.delete(Write(FileName(self.bucket, path)))).receipt.version

        return await self._add("delete", node, path, self._begin(path, ABSENT), work)

    async def delete_many(self, node: str, paths: Sequence[str]) -> None:
        """Delete several objects with one request."""
        changes = {DeleteEntry(FileName(self.bucket, path)): self._begin(path, ABSENT) for path in paths}
        try:
            await self.call("batch", node, lambda one: one.deletion.delete_many(self.bucket, list(changes)), paths)
        except FAILURES:
            for change in changes.values():
                self._fail(change)
            return
        for entry, change in changes.items():
            if isinstance(entry.outcome, DynafsError):
                self._fail(change, entry.outcome)
            else:
                self._end(change, entry.outcome)

    async def move(self, node: str, source: str, path: str) -> None:
        """Move an object within the bucket."""
        added = self._begin(path, ANY)
        deleted = self._begin(source, ABSENT)

        async def attributes(version: Version) -> Attributes:
            added.value = version.metadata["value"]
            return Attributes()

        async def work(services: Services) -> Version:
            origin = CopySource(FileName(self.bucket, source), is_moved=True)
            return (await services.gateway.copy(origin, Write(FileName(self.bucket, path)), attributes)).receipt.version

        try:
            self._end(added, await self.call("move", node, work, (source, path)))
        except FAILURES as error:
            # Once it has read its source, the error may be that of either half.
            for change in added, deleted:
                self._fail(change, error if isinstance(error, NotFound) and added.value == ANY else None)
            return
        # In an available bucket, the delete spares the writes that the move has not seen.
        (self._end if self.model.files[source].is_ordered else self._fail)(deleted)

    async def purge(self, node: str, path: str, version_id: str) -> bool:
        """Remove a version; return whether that was acknowledged."""
        change = self._begin(path, "", "purge")
        change.version_id = version_id
        name = FileName(self.bucket, path)
        try:
            await self.call("purge", node, lambda one: one.gateway.change(name, Purge(version_id)), (path, version_id))
        except FAILURES as error:
            self._fail(change, error)
        else:
            self._end(change)
        return change.is_certain

    async def empty(self, node: str, path: str = "") -> bool:
        """Empty the trash, or one path of it; return whether that was acknowledged."""
        request = self._begin(None, "", "purge")
        self.model.emptyings.append(Emptying(path, request))

        async def work(services: Services) -> int:
            return await services.trash_control.empty(await services.ledgers.trash(self.bucket), path)

        try:
            until_ms = await self.call("empty", node, work, path)
        except FAILURES:
            self._fail(request)
            request.latest_ms += self._world.settings(node).cluster.max_clock_skew_ms
        else:
            self._end(request)
            request.latest_ms = until_ms
        return request.is_certain

    async def look(self, node: str, path: str) -> Version | None:
        """Read the current version; return None if there is none, or the read fails."""
        look = self._begin(None, ABSENT, "look")
        name = FileName(self.bucket, path)
        version = None
        try:
            version = await self.call("get", node, lambda one: one.gateway.newest(name), path)
        except NotFound:
            pass
        except FAILURES:
            return None
        self._end(look, version)
        file = self.model.files[path]
        look.value = version.metadata["value"] if version else ABSENT
        if file.is_ordered or self._history.is_healed:
            self._compare("trash-revival", path, look.value, file.current(self._since(look.called_s)), "now")
        if file.is_ordered:
            look.rank_ms = -math.inf, math.inf
            file.add_look(look, self._since(look.called_s))
        return version

    def _since(self, called_s: float, at_ms: float = math.inf) -> Instant:
        return during(called_s, self._world.loop.time(), at_ms)

    def _compare(self, checker: str, path: str, value: str, possible: Iterable[Change], when: str) -> None:
        values = {one.value for one in possible}
        if value not in values and ANY not in values:
            raise self.broken(checker, path, f"{value} is given for {when}, but it was one of {sorted(values)}")

    def broken(self, checker: str, path: str, problem: str) -> PromiseBroken:
        """Return the error for a wrong response about an object, with all its changes."""
        changes = "".join(f"\n  {one}" for one in self.model.files[path].changes[1:])
        return PromiseBroken(checker, f"{self.bucket}/{path} at {self._world.loop.time():.3f}: {problem}{changes}")

    def _check_past(self, path: str, value: str, called_s: float, at_ms: int) -> None:
        self._history.count("past named" if value == NAMED else "past given")
        file = self.model.files[path]
        # A versioned object leaves no trace once all its versions are removed, and its tombstone is reaped.
        may_be_reaped = at_ms < self.latest_ms() - 1000 * self._world.healing.tombstone_grace_s
        # A fast clock may have dated the bucket after its first writes.
        may_be_absent = (may_be_reaped and file.has_purges) or at_ms < self.model.made_ms
        if value != NAMED and not (value == ABSENT and may_be_absent):
            possible = [*file.current(self._since(called_s, at_ms)), *file.outlasting(at_ms)]
            self._compare("trash-past", path, value, possible, f"the date {at_ms % 10**7}")
            self._check_not_emptied(path, value, called_s, possible)

    def _check_not_emptied(self, path: str, value: str, called_s: float, possible: Iterable[Change]) -> None:
        writes = [one for one in possible if one.kind == "add" and one.value in (value, ANY)]
        if value != ABSENT and all(self.model.is_emptied(path, one, called_s) for one in writes):
            raise self.broken("trash-revival", path, f"{value} is offered, although it was emptied")

    async def get_at(self, node: str, path: str, at_ms: int) -> str:
        """Read an object at a date, with its bytes; return its value or NAMED. Raises what the request raises."""
        called_s = self._world.loop.time()
        name = FileName(self.bucket, path)

        async def work(services: Services) -> str:
            try:
                version = await services.history.version_at(name, at_ms, await services.ledgers.trash(self.bucket))
            except NotFound as error:
                return ABSENT if error.evidence["what"] == "file" else NAMED
            return await self._checked_value(services, name, version)

        value = await self.call("get at", node, work, (path, at_ms))
        self._check_past(path, value, called_s, at_ms)
        return value

    async def _checked_value(self, services: Services, name: FileName, version: Version) -> str:
        download = await services.gateway.open(name, version, [(0, version.size_bytes)])
        try:
            body = b"".join([bytes(piece.data) async for piece in download.pieces()])
        finally:
            download.close()
        value = version.metadata["value"]
        if not self._history.is_part(body, 0, value, len(body)):
            raise PromiseBroken("trash-chunks", f"{name}: {value} has {len(body)} wrong bytes")
        return value

    async def list_at(self, node: str, at_ms: int) -> dict[str, str]:
        """List the bucket at a date, page by page; return {path: its value or NAMED}. Raises what a request raises."""
        called_s = self._world.loop.time()

        async def work(services: Services) -> dict[str, str]:
            trash = await services.ledgers.trash(self.bucket)
            found: dict[str, str] = {}
            after: str | None = ""
            unlisted = ABSENT
            while after is not None:
                page = await services.history.list_at(self.bucket, "", "", after, PAGE_FILES, at_ms, trash)
                found |= {one.path: self.model.values[one.version.size_bytes] for one in page.versions}
                found |= dict.fromkeys(page.unavailable, NAMED)
                unlisted = NAMED if page.warnings else unlisted
                after = page.after
            return dict.fromkeys(PATHS, unlisted) | found

        listed = await self.call("list at", node, work, at_ms)
        for path, value in listed.items():
            self._check_past(path, value, called_s, at_ms)
        return listed

    async def read_trash(self, node: str, path: str) -> list[str]:
        """Read each version of an object that the trash offers; return their values. Raises what a request raises."""
        called_s = self._world.loop.time()
        name = FileName(self.bucket, path)

        async def work(services: Services) -> list[str]:
            trash = await services.ledgers.trash(self.bucket)
            listed = (await services.history.trashed_of(trash, path)).versions
            versions = [await services.history.version_of(name, one.version_id, trash) for one in listed]
            return [await self._checked_value(services, name, version) for version in versions]

        values = await self.call("read trash", node, work, path)
        changes = self.model.files[path].changes
        for value in values:
            self._history.count("ended version read")
            if any(one.kind == "add" and one.value == value for one in changes):  # or that of a refused write
                self._check_not_emptied(path, value, called_s, changes)
        return values

    async def restore(self, node: str, at_ms: int, selection: Selection = ALL_CHANGES) -> dict[str, Restored] | None:
        """Restore the bucket, page by page; return {path: its result}, None if a page fails."""

        async def page(services: Services) -> tuple[list[Restored], str | None, list[str]]:
            trash = await services.ledgers.trash(self.bucket)
            wanted = Restore(self.bucket, "", at_ms, selection=selection, trash=trash)
            return await services.history.restore(
                wanted, after or "", PAGE_FILES, partial(services.authorize, ROOT_KEY)
            )

        results: dict[str, Restored] = {}
        after: str | None = ""
        began_s = self._world.loop.time()
        has_warned = False
        while after is not None:
            changes = {path: self._begin(path, ANY) for path in PATHS if path > max(results, default="")}
            try:
                some, after, warnings = await self.call("restore", node, page, (at_ms, *selection, after))
            except FAILURES as error:
                for change in changes.values():
                    self._fail(change, error)
                return None
            has_warned |= bool(warnings)
            self._note_page(changes, some, at_ms, selection)
            results |= {one.path: one for one in some}
        if selection == ALL_CHANGES and not has_warned:
            for path in sorted({*PATHS} - {*results}):
                self._check_past(path, ABSENT, began_s, at_ms)
        return results

    def _note_page(
        self, changes: Mapping[str, Change], results: Sequence[Restored], at_ms: int, selection: Selection
    ) -> None:
        for path, change in changes.items():
            self.model.files[path].changes.remove(change)
        for one in results:
            self._history.count(f"restored file {one.outcome}")
            change = changes[one.path]
            change.value = self.model.values[one.size_bytes]
            is_written = one.outcome in (RestoreOutcome.RESTORED, RestoreOutcome.DELETED)
            if is_written or one.outcome is RestoreOutcome.UNCHANGED:
                self._check_restored(one, change, at_ms, selection)
            if is_written:
                self._end(change)
                change.version_id = one.new_version_id or NULL
            elif one.outcome in (RestoreOutcome.FAILED, RestoreOutcome.CONFLICT) and not isinstance(
                one.error, BucketStateInvalid
            ):
                self._fail(change)
            else:
                continue
            self.model.files[one.path].changes.append(change)

    def _check_restored(self, result: Restored, change: Change, at_ms: int, selection: Selection) -> None:
        path = result.path
        file = self.model.files[path]
        now = self._since(change.called_s)
        is_unchanged = result.outcome is RestoreOutcome.UNCHANGED
        if is_unchanged and result.is_selected:
            self._compare("trash-past", path, change.value, file.current(now), "now by a restore")
        if selection == ALL_CHANGES:
            self._check_past(path, change.value, change.called_s, at_ms)
            return

        def is_selected(one: Change) -> bool:
            is_delete = one.kind == "purge" or one.value in (ABSENT, ANY)
            return selection.by_key in ("", one.key) and (is_delete or not selection.is_deletes_only)

        if is_unchanged:
            is_due = all(one.is_certain and is_selected(one) and one.earliest_ms > at_ms for one in file.current(now))
            if is_due and not result.is_selected and not file.has_purges:
                raise self.broken("trash-undo", path, f"{selection} since {at_ms % 10**7} passes it over in silence")
            return
        if selection.is_deletes_only:
            self._compare("trash-undo", path, ABSENT, file.current(now), "now by a restore of deleted objects")
        possible = list(file.undone(is_selected, at_ms, now))
        expired_ms = self.latest_ms() - 1000 * self._world.options.trash_keep_s
        if file.has_purges and at_ms < max(expired_ms, self.model.emptied_ms(path)):
            # A purged version that has left the trash as intended counts as never written.
            possible = [one for one in file.changes if one.kind == "add"]
        self._compare("trash-undo", path, change.value, possible, f"{selection} since {at_ms % 10**7}")
        self._check_not_emptied(path, change.value, change.called_s, possible)


async def tried(request: Awaitable[object]) -> None:
    """Wait for a request that may fail. A broken promise is still raised."""
    try:
        await request
    except SimulationError:
        raise
    except FAILURES:
        pass
