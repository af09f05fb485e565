"""`dynafs who`."""

from collections.abc import Iterator
from typing import Annotated

from dynafs.api.times import local_time
from dynafs.api.who import Accessor, Accessors, Way
from dynafs.cli.connection import Connection, connected
from dynafs.cli.targets import path_argument
from dynafs.cli.terminal import out, shown_width
from dynafs.core.access.policy.ways import ACTIONS

_WORDS = {action.permission: word for action, word in ACTIONS.items()}


@connected
def who(
    connection: Connection,
    target: Annotated[str, path_argument("A bucket, a folder or an object.", "BUCKET[/PATH]")],
) -> None:
    """List everyone who can read, write or delete there, and by which grant, policy, ACL or link. For operators.

    read-old is reading old versions, purge is removing them, and manage is changing the bucket's policy.
    """
    bucket, _, path = target.partition("/")
    connection.report(lambda client: client.who(bucket, path), _print_accessors)


def _print_accessors(found: Accessors) -> None:
    whole = f"{found.bucket}/{found.path}"
    kinds = {one.kind for one in found.accessors}
    if "public" in kinds:
        out.say(f"{whole} has public access; keys can also do what everyone can")
    else:
        out.say(f"{whole} is {'shared by link' if 'link' in kinds else 'private'}")
    rows = [("who", "last used", "can"), *(row for one in found.accessors for row in _rows(one, whole))]
    name_width, use_width = (max(shown_width(row[at]) for row in rows) for at in (0, 1))
    for name, use, way in rows:
        out.say(f"{name}{' ' * (name_width - shown_width(name))}  {use:{use_width}}  {way}")
    for note in found.notes:
        out.say(f"note: {note}")


def _rows(one: Accessor, whole: str) -> Iterator[tuple[str, str, str]]:
    remark = {"account": f"account of {one.parent}", "role": "role", "link": "link"}.get(one.kind, one.name)
    name = "everyone" if one.kind == "public" else one.id if remark in ("", one.id) else f"{one.id} ({remark})"
    use = local_time(one.last_used_unix_ms) if one.last_used_unix_ms else ""
    if one.unused_since_unix_ms:
        use = f"not since {local_time(one.unused_since_unix_ms)}"
    until = f"; until {local_time(one.expires_unix_ms)}" if one.expires_unix_ms else ""
    for way in one.ways:
        yield name, use, _described(way, whole) + until
        name = use = ""


def _described(way: Way, whole: str) -> str:
    text = ", ".join(dict.fromkeys(_WORDS.get(one, one) for one in way.actions))
    text += f"{'' if way.place == whole else f' only in {way.place}'} by {way.by}"
    if way.exceptions:
        text += f"; except {' and '.join(way.exceptions)}"
    elif way.is_partial and way.place == whole:
        text += "; only some objects"
    return text + (f"; depends on {', '.join(way.conditions)}" if way.conditions else "")
