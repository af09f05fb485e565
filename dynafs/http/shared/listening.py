"""Streams a bucket's events to a client of either API, as far as its rights go."""

from collections.abc import Callable

import msgspec
from aiohttp import web

from dynafs.core.access import Action
from dynafs.core.access.policy.condition_keys import EXISTING_TAG
from dynafs.core.files import FileName
from dynafs.core.files.acls import PRIVATE
from dynafs.core.files.notifications import EventFilter
from dynafs.core.files.version import ACL_FIELD, UNSTAMPED, Version, VersionKind
from dynafs.errors import RequestInvalid
from dynafs.http.access.permissions import Access
from dynafs.http.access.permit import RECHECK_S
from dynafs.http.pipeline.request import Request
from dynafs.http.shared.streams import News, StreamFormat, stream
from dynafs.objects.events.event import Actor, Event
from dynafs.objects.listening.listeners import Listener


async def stream_events(
    request: Request,
    access: Access,
    bucket: str,
    wanted: EventFilter,
    encode: Callable[[Event], bytes],
    form: StreamFormat,
) -> web.StreamResponse:
    """Send events until the client leaves, falls behind or loses its rights, or the node stops. Raises DynafsError."""
    await access.require(Action.LISTEN, bucket, wanted.head)
    await access.refuse_denied(Action.LIST_FILES, FileName(bucket, wanted.head))
    for field, problem in wanted.problems():
        raise RequestInvalid(field, problem)
    await access.services.buckets.find(bucket)

    async def news_of(listener: Listener) -> News:
        events = await listener.take(RECHECK_S)
        await access.permit.recheck()
        return News(b"".join([encode(shown) for event in events if (shown := await _visible(access, event))]))

    return await stream(request.general, access.services.listeners.listen(bucket, wanted, access.key.id), news_of, form)


async def _visible(access: Access, event: Event) -> Event | None:
    """Return what policies let the caller see of an event. A grant covers all paths below the stream's prefix."""
    file = event.bucket, event.path
    if not await access.has_policies(event.bucket):
        return event
    is_denied = await access.is_denied(Action.LIST_FILES, *file) or await access.is_denied(Action.GET_FILE, *file)
    if is_denied or not await access.allows(Action.LISTEN, *file):
        return None
    if access.key.is_anonymous:  # a public `s3:*` includes listening, which its author may not have meant
        event = msgspec.structs.replace(event, actor=Actor())
    # The current file need not be the event's, so its tags and its ACL say nothing.
    private = Version(UNSTAMPED, VersionKind.FILE, metadata={ACL_FIELD: PRIVATE})
    if await access.tests(event.bucket, EXISTING_TAG) or not await access.allows(Action.GET_FILE, *file, file=private):
        return msgspec.structs.replace(event, metadata={})
    return event
