"""A bucket's notification rules, and the stream of its events."""

from aiohttp import web

from dynafs.api.notifications import FileEvent, Notifications
from dynafs.core.files.notifications import SETTING, EventFilter, rules_of
from dynafs.http.headers.fields import write_condition_of
from dynafs.http.native.queries import WatchQuery
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.http.shared.listening import stream_events
from dynafs.http.shared.streams import SERVER_SENT, server_sent
from dynafs.objects.catalog.bucket_settings import setting_etag
from dynafs.objects.events.event import Event
from dynafs.services import Services


class NotificationRoutes:
    """Shows and replaces rules, and streams events."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show a bucket's rules, with the ETag for a conditional change."""
        settings = await self._services.bucket_settings.read(call.target)
        fields = {"ETag": f'"{setting_etag(settings, SETTING)}"'}
        return json_response(Notifications(rules_of(settings)), headers=fields)

    async def replace(self, call: Call[str, NoQuery, Notifications]) -> web.StreamResponse:
        """Replace a bucket's rules."""
        condition = write_condition_of(call.request.headers)
        stored = await self._services.notifications.replace(call.target, call.body.rules, condition)
        return json_response(Notifications(stored))

    async def watch(self, call: Call[str, WatchQuery, None]) -> web.StreamResponse:
        """Send a bucket's events as server-sent events, each with the JSON that `dynafs watch --json` prints.

        When the node ends a stream, the last event is named `end`, with the `status` and the JSON of an error.
        """
        query = call.query
        wanted = EventFilter(events=tuple(query.events.split(",")), prefix=query.prefix, suffix=query.suffix)
        return await stream_events(call.request, call.access, call.target, wanted, _message, SERVER_SENT)


def _message(event: Event) -> bytes:
    shown = FileEvent(
        event.name,
        event.bucket,
        event.path,
        event.unix_ms,
        f"{event.sequencer:016X}",
        event.version_id,
        event.actor.principal,
        event.actor.address,
        event.size_bytes if event.is_creation else None,
        event.etag,
        event.content_type,
        event.metadata,
    )
    return server_sent(shown)
