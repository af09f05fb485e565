"""The reply type of each request, and checks of replies beyond their type. An unsuitable reply is an error of the
peer."""

from typing import cast, get_args

from dynafs.core.wire.messages.chunks import ChunkStates
from dynafs.core.wire.messages.codec import Reply, Request, decode_reply
from dynafs.core.wire.messages.message import Message, Question
from dynafs.errors import RemoteProtocolError, ReplyUnexpected

#: {request type: reply type}, from the declarations of the request classes.
REPLY_TYPES: dict[type[Question[Message]], type[Message]] = {
    question: cast("type[Message]", get_args(question.__orig_bases__[0])[0]) for question in get_args(Request)
}


def reply_type(request: Question[Message]) -> type[Message]:
    """Return the type of the successful reply to a request."""
    return REPLY_TYPES[type(request)]


def decode_reply_to(head: bytes, expected: type[Message]) -> Reply:
    """Return the reply. Raises RemoteProtocolError if it is malformed or has another type than expected."""
    reply = decode_reply(head)
    if not isinstance(reply, expected):
        raise RemoteProtocolError(f"{type(reply).__name__} is no reply to this request")
    return reply


def states_of(reply: ChunkStates, count: int) -> list[str]:
    """Return the state of each of `count` chunks. Raises ReplyUnexpected if the number differs."""
    if len(reply.states) != count:
        raise ReplyUnexpected(f"a reply has {len(reply.states)} states for {count} chunks")
    return reply.states
