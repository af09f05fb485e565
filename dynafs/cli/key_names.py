"""Commands take a key by its id or by its name. Routes take only ids, which are unique and never change."""

from collections.abc import Sequence
from typing import Annotated

import typer

from dynafs.api.keys import Key
from dynafs.cli.connection import Connection
from dynafs.cli.terminal import err
from dynafs.client import DynafsClient
from dynafs.core.access.key import ANONYMOUS_ID, ID_PATTERN, ROOT_KEY
from dynafs.errors import NotFound, ReadQuorumLost, RequestInvalid, ServerRefused
from dynafs.errors.spelling import did_you_mean

IDS_SHOWN_MAX = 20

KeyArgument = Annotated[
    str, typer.Argument(metavar="KEY", help="Id or name of a key; `anonymous` for requests without one.")
]


def key_words(key_id: str, name: str) -> str:
    """Return a key's name and id, since names need not be unique."""
    return f"{name} ({key_id})" if name and name != key_id else key_id


def key_id_of(connection: Connection, text: str) -> str:
    """Return the id of the key that an argument names; exit if it names none, or several."""
    return connection.talk(lambda client: resolve_key(client, text))


async def resolve_key(client: DynafsClient, text: str, *, must_exist: bool = True) -> str:
    """Return the id of the key with this id, or else with this name. Raises RequestInvalid if several have the name.

    must_exist: False for a filter, which may name a revoked key, and has to work while keys cannot be read. It gets
    the text back, with a note.
    """
    if text in (ANONYMOUS_ID, ROOT_KEY.id) or not text:
        return text
    try:
        return await _look_up(client, text)
    except (NotFound, ServerRefused) as error:
        # A key can be revoked although one of its groups cannot be read.
        is_unread = isinstance(error, ServerRefused) and error.remote_code == ReadQuorumLost.code
        if must_exist and not is_unread:
            raise
        reason = "; ".join([error.message, *getattr(error, "__notes__", ())])
        err.warn(f"taking {text!r} as an id: {reason}", word="note")
        return text


async def _look_up(client: DynafsClient, text: str) -> str:
    missing: NotFound | ServerRefused = NotFound("key", text)
    if ID_PATTERN.fullmatch(text):
        try:
            found = await client.key(text)
        except ServerRefused as error:
            if error.remote_code != NotFound.code:
                raise
            missing = error
        else:
            if found.parent:
                _check_hides_no_name(found, await client.keys())
            return found.id
    keys = await client.keys()
    ids = [key.id for key in keys if key.name == text]
    if not ids:
        missing.add_note(_advice(text, keys))
        raise missing
    if len(ids) > 1:
        shown = ", ".join(ids[:IDS_SHOWN_MAX]) + (", ..." if len(ids) > IDS_SHOWN_MAX else "")
        raise RequestInvalid("key", f"{len(ids)} keys are named {text!r}; use one of their ids: {shown}", ids=ids)
    err.warn(f"{text!r} is the key {ids[0]}", word="note")
    return ids[0]


def _check_hides_no_name(account: Key, keys: Sequence[Key]) -> None:
    """Users choose the ids of their service accounts, and could so divert a command that is meant for another key."""
    for key in keys:
        if key.name == account.id and not key.parent:
            meanings = f"the id of a service account of {account.parent}, and the name of {key.id}"
            raise RequestInvalid("key", f"{account.id!r} is {meanings}; use that key's id, or `dynafs account`")


def _advice(text: str, keys: Sequence[Key]) -> str:
    known = [word for key in keys for word in (key.id, key.name)]
    return did_you_mean(text, known) or "dynafs key list shows all keys"
