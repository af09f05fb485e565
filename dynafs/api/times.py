"""Points in time as people type them. Nodes, the client and the command share this one grammar."""

import re
from datetime import UTC, datetime, timedelta, tzinfo

from dynafs.errors import RequestInvalid

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_LENGTH_MAX = 64
_UNITS_S = {
    name: unit_s
    for names, unit_s in {
        "s sec secs second seconds": 1, "m min mins minute minutes": 60, "h hr hrs hour hours": 3600,
        "d day days": 86_400, "w week weeks": 7 * 86_400, "y year years": 365.25 * 86_400,
    }.items()
    for name in names.split()
}  # fmt: skip
#: Case matters: other tools read 1M as a month.
_AMOUNT = re.compile(rf"([0-9]{{1,9}}(?:\.[0-9]+)?) ?({'|'.join(_UNITS_S)})(?![a-z]) ?")
_DAYS_AHEAD = {"YESTERDAY": -1, "TODAY": 0, "TOMORROW": 1}
#: `fromisoformat` alone takes any character for the T, and would read 2026-12-24+01:00 as one o'clock.
_CALENDAR = re.compile(
    rf"(?P<day>\d{{4}}-\d\d-\d\d|\d{{8}}|{'|'.join(_DAYS_AHEAD)})?"
    r"(?:(?(day)[T ])(?P<hour>\d?\d(?=:)|(?<=T)\d\d)(?P<rest>(?::?\d\d(?::?\d\d(?:[.,]\d+)?)?)?))?"
    r" ?(?:(?P<utc>Z|UTC|GMT)|(?P<offset>[+-]\d\d(?::?[0-5]\d)?))?",
    re.ASCII,
)


def past_ms(time: str | datetime, now_ms: int, zone: tzinfo | None = None, field: str = "at") -> int:
    """Return the Unix milliseconds of a time that has passed; a duration counts back from now.

    zone: of a time that names none; None is this machine's. Raises RequestInvalid.
    """
    found_ms = _parse(time, now_ms, zone, field, direction=-1)
    if found_ms > now_ms:
        raise RequestInvalid(field, f"{iso_time(found_ms, zone)} is in the future; it is {iso_time(now_ms, zone)} now")
    return found_ms


def future_ms(time: str | datetime, now_ms: int, zone: tzinfo | None = None, field: str = "until") -> int:
    """Like `past_ms`, for a time to come."""
    found_ms = _parse(time, now_ms, zone, field, direction=1)
    if found_ms <= now_ms:
        raise RequestInvalid(field, f"{iso_time(found_ms, zone)} is in the past; it is {iso_time(now_ms, zone)} now")
    return found_ms


def iso_time(unix_ms: int, zone: tzinfo | None = None) -> str:
    """Return a time in ISO 8601 with its UTC offset. It parses back to the same millisecond."""
    moment = _EPOCH + timedelta(milliseconds=unix_ms)
    # The end of the year 9999, a common "forever", has no local time east of Greenwich.
    return moment.astimezone(UTC if moment.year == 9999 else zone).isoformat(timespec="milliseconds")


def _parse(time: str | datetime, now_ms: int, zone: tzinfo | None, field: str, direction: int) -> int:
    text, now = " ".join(str(time).split()), _EPOCH + timedelta(milliseconds=now_ms)
    try:
        moment = _moment(text, now, zone, direction)
        if moment.tzinfo is None and moment.timestamp() != moment.replace(fold=1).timestamp():
            raise RequestInvalid(field, f"clocks skip or repeat {text!r} in this time zone; add the UTC offset")
        since_epoch = moment.astimezone(UTC) - _EPOCH
    except (ValueError, OverflowError):
        examples = "2h, 3d, 2026-12-24, '2026-12-24 18:30' or 2026-12-24T18:30:00+01:00"
        raise RequestInvalid(field, f"{text[:_LENGTH_MAX]!r} is not a valid time; write {examples}") from None
    if since_epoch.days < 0:
        raise RequestInvalid(field, f"{text!r} is before 1970")
    return since_epoch // timedelta(milliseconds=1)


def _moment(text: str, now: datetime, zone: tzinfo | None, direction: int) -> datetime:
    """Return the time that a text names, naive if it is local. Raises ValueError, OverflowError."""
    if not 0 < len(text) <= _LENGTH_MAX:
        raise ValueError(text)
    if text == "now":
        return now
    if not _AMOUNT.sub("", duration := text.removesuffix(" ago")):
        seconds = sum(float(count) * _UNITS_S[unit] for count, unit in _AMOUNT.findall(duration))
        return now + timedelta(seconds=seconds) * (direction if duration == text else -1)
    found = _CALENDAR.fullmatch(text.upper())
    if found is None or not (found["day"] or found["hour"]):
        raise ValueError(text)
    offset = "Z" if found["utc"] else found["offset"] or ""
    clock = datetime.fromisoformat(f"1970-01-01T{found['hour'] or '':0>2}{found['rest'] or ''}{offset}")
    zone, day = clock.tzinfo or zone, found["day"] or "TODAY"
    date = now.astimezone(zone) + timedelta(_DAYS_AHEAD[day]) if day in _DAYS_AHEAD else datetime.fromisoformat(day)
    return datetime.combine(date, clock.time(), zone)
