"""Which logs, lines and entries a search asks for."""

import re
from datetime import UTC, datetime

from dynafs.api.operating.audit import CHANGES, EXPIRY, READS, AuditEntry
from dynafs.api.operating.audit_search import DELETE, LIST, OTHER, READ, AuditEffect, AuditMatch
from dynafs.config.addresses import is_within
from dynafs.core.files.path_filter import begins_with
from dynafs.core.wire.messages.audit import AuditFilter
from dynafs.local.observe.recent_entries import shortened
from dynafs.objects.auditing.effects import RESTORES, effects_of, operation_of
from dynafs.objects.auditing.own_deletes import EXPIRY_KEY, LIFECYCLE_KEY

_WORD = re.compile(rb"[A-Za-z0-9]+")
_WORDS_MAX = 6
#: A client may percent-encode even letters and digits.
_ENCODED_WORD = re.compile(rb"%(?:3[0-9]|[46][1-9A-Fa-f]|[57][0-9Aa])")
_SECOND = re.compile(rb'\{"time":"(.{19})')
#: The line of every delete has one of these, in its method, operation, path or fields.
_DELETE_WORDS = (b"DELETE", b"elete", b"is_move", RESTORES.encode())
_LAST_MS = 253_402_300_799_000


def logs_for(wanted: AuditFilter) -> list[str]:
    """Return the logs that can have matches. Refused reads are among the changes."""

    def asks_for(*starts: str) -> bool:
        return not wanted.operations or any(one.startswith(starts) for one in wanted.operations)

    logs = [CHANGES]
    if asks_for(READ, LIST, "get", "head", "website") and wanted.keys not in ([LIFECYCLE_KEY], [EXPIRY_KEY]):
        logs.append(READS)
    if asks_for(DELETE, OTHER, "expire") and not wanted.client and set(wanted.keys) <= {LIFECYCLE_KEY, EXPIRY_KEY}:
        logs.append(EXPIRY)
    return logs


def overlaps(wanted: AuditFilter, first_ms: int, last_ms: int) -> bool:
    """Return whether a search asks for any time between these."""
    return last_ms >= (wanted.since_ms or 0) and (wanted.until_ms is None or first_ms < wanted.until_ms)


def fits_pattern(wanted: AuditFilter, effect: AuditEffect) -> bool:
    """Return whether an effect may concern a name that the pattern asks for. That on a folder may concern any in it."""
    return (
        not wanted.pattern
        or begins_with(f"/{effect.name}/", wanted.pattern)
        or bool(effect.is_folder and wanted.bucket)
    )


class Matcher:
    """Applies a filter to the lines of one node. The tests of bytes spare it decoding most of them."""

    def __init__(self, wanted: AuditFilter, node: str) -> None:
        self.wanted = wanted
        self._node = node
        self._keys = set(wanted.keys)
        self._name = f"{wanted.bucket}/{wanted.path or wanted.prefix}"
        self._name_words = _words(wanted.pattern or self._name)
        self._key_words = [_words(key) for key in wanted.keys]
        self._seconds = _second(wanted.since_ms or 0), _second(wanted.until_ms or _LAST_MS)

    def may_have_time(self, lines: bytes) -> bool:
        """Return False only if no line is of the wanted time."""
        if self.wanted.since_ms is None and self.wanted.until_ms is None:
            return True
        seconds = _SECOND.findall(lines)
        first, last = self._seconds
        return not seconds or (max(seconds) >= first and min(seconds) <= last)

    def may_have_names(self, lines: bytes) -> bool:
        """Return False only if no line has the wanted object, key and operation."""
        has = lines.__contains__
        if self.wanted.operations == [DELETE] and not any(map(has, _DELETE_WORDS)):
            return False
        if self._key_words and not any(all(map(has, words)) for words in self._key_words):
            return False
        return all(map(has, self._name_words)) or has(RESTORES.encode()) or bool(_ENCODED_WORD.search(lines))

    def match(self, entry: AuditEntry) -> AuditMatch | None:
        """Return an entry with the effects that are asked for, if it has any."""
        time_ms = entry.unix_ms
        operations = self.wanted.operations
        if not overlaps(self.wanted, time_ms, time_ms) or not self._has_sender(entry):
            return None
        operation = operation_of(entry)
        is_named = not operations or operation.lower() in operations
        effects = [
            one for one in effects_of(entry, operation) if (is_named or one.kind in operations) and self._has_name(one)
        ]
        return AuditMatch(self._node, operation, effects, shortened(entry)) if effects else None

    def _has_sender(self, entry: AuditEntry) -> bool:
        names = (entry.key, entry.key_name, entry.parent, entry.claimed_key, entry.session, entry.session_name)
        if self._keys and self._keys.isdisjoint((*names, *entry.roles, entry.link)):
            return False
        return not self.wanted.client or is_within(entry.address, self.wanted.client)

    def _has_name(self, effect: AuditEffect) -> bool:
        wanted = self.wanted
        if not fits_pattern(wanted, effect):
            return False
        if not wanted.bucket or (effect.is_folder and self._name.startswith(effect.name.removesuffix("/") + "/")):
            return True
        if wanted.path:
            return effect.name == self._name
        return effect.name.startswith(self._name) or (effect.name == wanted.bucket and not wanted.prefix)


def _words(text: str) -> list[bytes]:
    """Return the longest parts of a text that look the same in JSON and in a URL."""
    return sorted(_WORD.findall(text.encode()), key=len, reverse=True)[:_WORDS_MAX]


def _second(unix_ms: int) -> bytes:
    return datetime.fromtimestamp(min(max(unix_ms, 0), _LAST_MS) // 1000, UTC).isoformat()[:19].encode()
