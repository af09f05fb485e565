"""The checker of version histories and locks."""

import math
from collections.abc import Iterator
from typing import Never

from dynafs.sim.environment.clock import EPOCH_MS
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.versions import lifetime
from dynafs.sim.versions.lifetime import SKEW_S, Event
from dynafs.sim.versions.log import ANY, MARKER, NULL, Addition, BucketLog, Properties, Read, Seen, Span

DAY_S = 86_400
#: Events that a violation shows.
SHOWN_MAX = 12


def check_bucket(name: str, bucket: BucketLog) -> None:
    """Raise PromiseBroken unless the specification explains every response about a bucket."""
    if bucket.wrong_responses:
        raise PromiseBroken("versions", bucket.wrong_responses[0])
    for path in sorted({*bucket.files, *(path for _, _, found in bucket.listings for path in found)}):
        _File(f"{name}/{path}", bucket, path).check()


class _File:
    """The versions of one file that any response has shown."""

    def __init__(self, name: str, bucket: BucketLog, path: str) -> None:
        self._name = name
        self._bucket = bucket
        self._reads = bucket.reads_of(path)
        self._additions = [*bucket.files[path].additions, *bucket.failed_restores]
        self._edits = bucket.files[path].edits
        self._sightings: dict[str, list[tuple[Span, Seen]]] = {}
        shown = [(read.span, seen) for read in self._reads for seen in read.found]
        shown += [(one.span, one.result) for one in self._additions if one.result is not None]
        for span, seen in sorted(shown, key=lambda pair: pair[0].returned):
            self._sightings.setdefault(seen.key, []).append((span, seen))
        self._versions = [self._merged(key) for key in self._sightings]
        #: requests that no version is attributed to
        self._spare = [one for one in self._additions if one.result is None]
        #: {key: the requests that may have created the version}, and when that was
        self._origins = {one.key: self._attribute(one) for one in self._versions}
        self._births = {
            key: Span(min(one.span.called for one in origins), self._sightings[key][0][0].returned)
            for key, origins in self._origins.items()
        }

    def check(self) -> None:
        for read in self._reads:
            self._check_response(read)
        for version in self._versions:
            self._check_creation(version)
            events = [*self._changes(version), *self._observations(version), *self._preconditions(version)]
            if (stuck := lifetime.first_impossible(events)) is not None:
                before = [one for one in events if one.span.called <= stuck.span.returned and one is not stuck]
                before.sort(key=lambda one: (not one.is_read, one.span))
                shown = "; ".join(map(_shown, sorted(before[-SHOWN_MAX:], key=lambda one: one.span)))
                self._fail(version, f"cannot be {_shown(stuck)} after: {shown}")

    def _fail(self, version: Seen, problem: str) -> Never:
        raise PromiseBroken("versions", f"{self._name}: {version.value} ({version.key}) {problem}")

    def _merged(self, key: str) -> Seen:
        """Return all that the responses tell of a version. They must agree."""
        shown = [seen for _, seen in self._sightings[key]]
        values = {one.value for one in shown} - {ANY}
        dates = {(one.number, one.created_s) for one in shown if one.number}
        if len(values) > 1 or len(dates) > 1:
            self._fail(shown[0], f"has changed: {sorted(values)} {sorted(dates)}")
        return Seen(shown[0].version_id, min(values, default=ANY), *min(dates, default=(0, 0.0)))

    def _attribute(self, version: Seen) -> list[Addition]:
        """Return the requests that may have created a version. Each request creates at most one."""
        if own := [one for one in self._additions if one.result is not None and one.result.key == version.key]:
            if len(own) > 1:
                self._fail(version, "was the result of two requests")
            return own
        seen_s = self._sightings[version.key][0][0].returned
        unknown = [one for one in self._additions if one.result is None and one.span.called < seen_s]
        origins = [one for one in unknown if one.value == version.value]
        origins += [one for one in unknown if one.value != version.value and ANY in (one.value, version.value)]
        if version.value == MARKER and self._bucket.aged_s:
            return [*origins, Addition(Span(self._bucket.aged_s), MARKER)]
        if (origin := next((one for one in origins if one in self._spare), None)) is None:
            self._fail(version, "was never written, was refused, or is a duplicate")
        self._spare.remove(origin)
        return origins

    def _check_response(self, read: Read) -> None:
        for newer, older in zip(read.found, read.found[1:], strict=False):
            if newer.number <= older.number:
                self._fail(older, f"is listed twice or out of order, after {newer.key}")
        for seen in read.found:
            if seen.created_s > read.at_s or read.version_id not in ("", seen.version_id):
                self._fail(seen, f"is not what was asked for: {read}")

    def _check_creation(self, version: Seen) -> None:
        birth = self._births[version.key]
        modes = self._bucket.mode.during(birth)
        if not modes & ({"off", "suspended"} if version.version_id == NULL else {"enabled"}):
            self._fail(version, f"was written while versioning was {sorted(modes)}")
        for other in self._newer(version) if version.number else ():
            if self._births[other.key].returned < birth.called:
                self._fail(version, f"is ordered before {other.value}, which was written earlier")
        if version.version_id != NULL and not birth.called - SKEW_S < version.created_s < birth.returned + SKEW_S:
            self._fail(version, f"is dated {version.created_s - birth.called:.0f} s after its request")

    def _newer(self, version: Seen) -> list[Seen]:
        return [one for one in self._versions if one.number > version.number]

    def _changes(self, version: Seen) -> Iterator[Event]:
        for origin in self._origins[version.key]:
            for properties in self._initial(version, origin):
                yield lifetime.created(origin.span, properties)
        for edit in self._edits:
            if edit.target == version.key or (edit.target == version.version_id and edit.outcome == "unknown"):
                yield lifetime.edited(edit)
        if version.version_id == NULL:
            for one in self._null_writes():
                if [one] != self._origins[version.key]:
                    yield lifetime.removable(one.span, f"replaced by {one.value}")
        if self._bucket.aged_s:
            yield from (lifetime.removable(span, "expired") for span in self._expiry_spans(version))

    def _initial(self, version: Seen, origin: Addition) -> list[Properties]:
        """Return the properties that a request may have given its version."""
        if version.value == MARKER:
            return [Properties()]
        if origin.properties.mode:
            return [origin.properties]
        # The nodes choose the date of a default retention, and a restore copies the tags of its source.
        shown = [seen.properties for _, seen in self._sightings[version.key] if seen.properties is not None]
        first_s = origin.span.called + DAY_S - SKEW_S
        last_s = origin.span.returned + DAY_S + SKEW_S
        dates = {first_s, *(one.until_s for one in shown if first_s < one.until_s < last_s)}
        all_tags = {origin.properties.tags, *(one.tags for one in shown if origin.restores_s)}
        return sorted(
            Properties(tags, mode, until_s, origin.properties.is_held)
            for tags in all_tags
            for mode in self._bucket.default_retention.during(origin.span)
            for until_s in (dates if mode else [0.0])
        )

    def _null_writes(self) -> Iterator[Addition]:
        """Yield the requests that may have replaced the null version."""
        for one in self._additions:
            if one.result.version_id == NULL if one.result else self._bucket.mode.during(one.span) != {"enabled"}:
                yield one

    def _expiry_spans(self, version: Seen) -> Iterator[Span]:
        """Yield when lifecycle rules may remove a version: while it is noncurrent, if it was so before the bucket aged,
        or when it is a marker without older versions."""
        aged_s = self._bucket.aged_s
        newer = self._newer(version)
        if any(self._births[one.key].called < aged_s for one in newer):
            purged = {
                one.target: one.span.returned for one in self._edits if one.kind == "purge" and one.outcome == "done"
            }
            spans = (Span(max(aged_s, self._births[one.key].called), purged.get(one.key, math.inf)) for one in newer)
            yield from (span for span in spans if span.called < span.returned)
        if version.value == MARKER:
            older = [one for one in self._versions if one.number < version.number]
            yield Span(max([aged_s, *(span.called for one in older for span, _ in self._sightings[one.key])]))

    def _observations(self, version: Seen) -> Iterator[Event]:
        for span, seen in self._sightings[version.key]:
            yield lifetime.present(span, seen.properties)
        for read in self._reads:
            if read.span.returned < self._births[version.key].called or any(
                one.key == version.key for one in read.found
            ):
                continue
            if read.kind == "all":
                is_passed = bool(read.found) and 0 < version.number < read.found[0].number
                yield (lifetime.removed if is_passed else lifetime.absent)(read.span, "not listed")
            elif read.kind == "id":
                if read.version_id == version.version_id:
                    yield lifetime.absent(read.span, "not found by id")
            elif self._is_passed_over(version, read):
                yield lifetime.absent(read.span, "passed over for an older version or none")
        if version.version_id == NULL:
            for other in self._versions:
                if other.version_id == NULL and other is not version:
                    yield from (
                        lifetime.absent(span, f"gone for {other.key}") for span, _ in self._sightings[other.key]
                    )

    def _is_passed_over(self, version: Seen, read: Read) -> bool:
        """Return whether a read of the newest version would have found this one, had it existed."""
        if version.created_s > read.at_s or (not version.number and read.at_s < math.inf):
            return False
        if read.kind == "newest":
            return all(one.number < version.number for one in read.found)
        # A null marker may have come and gone without any client seeing it.
        markers = [one.span for one in self._null_writes() if one.value == MARKER and one.result is None]
        above = [one for one in (version, *self._newer(version)) if one.created_s <= read.at_s]
        markers += [self._births[one.key] for one in above if one.value in (MARKER, ANY)]
        return all(span.called > read.span.returned for span in markers)

    def _preconditions(self, version: Seen) -> Iterator[Event]:
        """Yield what the creation of newer versions implies for this one."""
        for newer in self._newer(version):
            origin, *others = self._origins[newer.key]
            if others:
                continue
            birth = self._births[newer.key]
            between = [one for one in self._versions if version.number <= one.number < newer.number]
            if origin.follows == version.key:
                yield lifetime.present(birth)
            elif origin.follows and version.number and all(one.key != origin.follows for one in between):
                yield lifetime.removed(birth, f"ignored by the condition of {newer.value}")
            elif version.number and version.created_s <= origin.restores_s and newer.value != ANY:
                if not any(one.value in (newer.value, ANY) and one.created_s <= origin.restores_s for one in between):
                    yield lifetime.absent(birth, f"ignored by the restore of {newer.value}")
            elif origin not in self._additions and all(self._births[one.key].called > birth.called for one in between):
                yield lifetime.removed(birth, "expired while it was young")


def _shown(event: Event) -> str:
    """Return an event with the times of the trace, which does not count the days that pass at once."""
    called, returned = (f"{(at_s - EPOCH_MS / 1000) % DAY_S:.4f}" if at_s < math.inf else "?" for at_s in event.span)
    return f"{'maybe ' if event.is_optional else ''}{event.text} [{called}-{returned}]"
