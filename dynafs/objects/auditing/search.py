"""Searches the logs of all nodes, a page at a time."""

import asyncio
import heapq
import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from operator import itemgetter

import msgspec

from dynafs.api.operating.audit_search import KINDS, AuditMatch, AuditPage
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.poll import poll
from dynafs.cluster.membership.reports import all_nodes
from dynafs.core.access.key import ANONYMOUS_ID, ID_PATTERN, ROOT_KEY
from dynafs.core.access.records import KeyRecord
from dynafs.core.ring.history import Past
from dynafs.core.wire.messages.audit import AuditFilter, LogPosition, SearchAudit
from dynafs.errors import DynafsError, NotFound, RemoteProtocolError
from dynafs.objects.auditing.caveats import OUT, Caveats
from dynafs.objects.auditing.cursor import Cursor
from dynafs.objects.auditing.matching import fits_pattern, logs_for
from dynafs.objects.auditing.own_deletes import EXPIRY_KEY, LIFECYCLE_KEY
from dynafs.objects.auditing.scan import Scanned
from dynafs.objects.catalog.access_keys import AccessKeys

#: What all logs together send for one page, besides the last match of each.
PAGE_SIZE_BYTES = 1 << 20
KEYS_WAIT_S = 5.0
NAMESAKES_MAX = 100

#: A node, and one of its logs.
_Source = tuple[str, str]


class AuditSearch:
    """Merges what the nodes find."""

    def __init__(
        self,
        cluster: Cluster,
        keys: AccessKeys,
        rings: Callable[[], Sequence[Past]],
        outsiders: Callable[[], list[str]],
    ) -> None:
        self._cluster = cluster
        self._keys = keys
        self._rings = rings
        self._outsiders = outsiders

    async def begin(self, wanted: AuditFilter, limit: int) -> AuditPage:
        """Return the first page of a search. The filter may name at most one key."""
        caveats = Caveats(wanted)
        caveats.add_scope()
        caveats.add_former_members(self._rings(), all_nodes(self._cluster))
        caveats.add_outsiders(self._outsiders())
        filter_warnings = [
            f"no match has the operation {one!r}; check its spelling, or use {', '.join(KINDS)}"
            for one in wanted.operations
            if one not in KINDS
        ]
        for text in wanted.keys:
            ids = await self._ids_of(text)
            if ids is None:
                caveats.add_unresolved_key(text)
            elif not ids:
                filter_warnings.append(f"no current key has the id or name {text!r}; for a revoked key, try its id")
            wanted = msgspec.structs.replace(wanted, keys=sorted({text, *(ids or ())}))
        positions = {node: dict.fromkeys(logs_for(wanted)) for node in all_nodes(self._cluster)}
        return await self._page(Cursor(wanted, positions, filter_warnings), limit, caveats)

    async def resume(self, text: str, limit: int) -> AuditPage:
        """Return the page after a cursor. Raises RequestInvalid."""
        cursor = Cursor.parse(text)
        return await self._page(cursor, limit, Caveats(cursor.wanted))

    async def _ids_of(self, text: str) -> list[str] | None:
        """Return the keys with this id or name, None if that is unknown. A line may lack the key's name."""
        if text in (ANONYMOUS_ID, ROOT_KEY.id, LIFECYCLE_KEY, EXPIRY_KEY):
            return [text]
        try:
            async with asyncio.timeout(KEYS_WAIT_S):
                if ID_PATTERN.fullmatch(text):
                    with suppress(NotFound):
                        return [(await self._keys.show(text)).id]
                ids = [key.id for key in await self._keys.all() if isinstance(key, KeyRecord) and key.name == text]
        except DynafsError, TimeoutError:
            return None
        return ids if len(ids) <= NAMESAKES_MAX else None

    async def _page(self, cursor: Cursor, limit: int, caveats: Caveats) -> AuditPage:
        found, silent = await self._ask_all(cursor, limit)
        matches, positions = _merged(found, limit)
        filter_warnings = [] if matches else cursor.filter_warnings
        for node, code in silent.items():
            caveats.add_silent(node, code)
        for (node, log), scanned in found.items():
            caveats.add_scanned(node, log, scanned)
        return AuditPage(
            matches,
            str(Cursor(cursor.wanted, positions, filter_warnings)) if positions else None,
            [one.reach for one in found.values() if one.reach is not None],
            silent,
            caveats.warnings() + ([] if positions else filter_warnings),
            caveats.notes(),
        )

    async def _ask_all(self, cursor: Cursor, limit: int) -> tuple[dict[_Source, Scanned], dict[str, str]]:
        """Return what the nodes have found, and why the others were not searched."""
        searched = {self._cluster.me, *self._cluster.view.required}
        silent = {node: OUT for node in cursor.positions if node not in searched}
        size_bytes_max = PAGE_SIZE_BYTES // max(sum(map(len, cursor.positions.values())), 1)
        calls = {
            node: self._ask(node, SearchAudit(cursor.wanted, positions, limit, size_bytes_max))
            for node, positions in cursor.positions.items()
            if node not in silent
        }
        asked = await poll(calls)
        found = {(node, log): scanned for node, logs in asked.replies.items() for log, scanned in logs.items()}
        return found, silent | asked.codes

    async def _ask(self, node: str, request: SearchAudit) -> dict[str, Scanned]:
        answer = await self._cluster.call(node, request)
        try:
            logs = msgspec.json.decode(answer.body, type=dict[str, Scanned])
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise RemoteProtocolError(f"the audit entries of {node} cannot be decoded: {error}") from None
        # A node that is yet to be upgraded ignores the pattern.
        for scanned in logs.values():
            for _, match in scanned.matches:
                match.effects[:] = [one for one in match.effects if fits_pattern(request.wanted, one)]
            scanned.matches = [(position, match) for position, match in scanned.matches if match.effects]
        return logs


def _merged(
    found: Mapping[_Source, Scanned], limit: int
) -> tuple[list[AuditMatch], dict[str, dict[str, LogPosition | None]]]:
    """Return the newest matches, down to the time that all logs have reached, and where the logs continue."""
    matches: list[AuditMatch] = []
    taken = Counter[_Source]()
    timelines = [_timeline(source, scanned) for source, scanned in found.items()]
    for _, source, match in heapq.merge(*timelines, key=itemgetter(0), reverse=True):
        if match is None or len(matches) == limit:
            break
        matches.append(match)
        taken[source] += 1
    positions: dict[str, dict[str, LogPosition | None]] = {}
    for (node, log), scanned in found.items():
        left = scanned.matches[taken[node, log] :]
        if (position := left[0][0] if left else scanned.position) is not None:
            positions.setdefault(node, {})[log] = position
    return matches, positions


def _timeline(source: _Source, scanned: Scanned) -> Iterator[tuple[float, _Source, AuditMatch | None]]:
    """Yield the matches of a log with their times, and None where its part begins that is yet to be searched."""
    for _, match in scanned.matches:
        yield match.entry.time.timestamp(), source, match
    if scanned.position is not None:
        yield math.inf if scanned.reached_ms is None else (scanned.reached_ms + 1) / 1000, source, None
