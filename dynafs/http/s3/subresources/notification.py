"""Notification rules as S3 clients write and read them, and MinIO's API for listening."""

import hashlib
from collections.abc import Mapping

import msgspec
from aiohttp import web

from dynafs.core.access.targets import target_arn, target_of_arn
from dynafs.core.files.notifications import EventFilter, NotificationRule
from dynafs.http.pipeline.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.documents import Content, Element
from dynafs.http.s3.errors import S3Error
from dynafs.http.shared.listening import stream_events
from dynafs.http.shared.streams import PING_S, StreamFormat
from dynafs.objects.events.event import Event
from dynafs.services import Services

#: The manual's proxies take 20 s of silence for a frozen node.
PING_S_MAX = 15
_ROOT = "NotificationConfiguration"
_QUEUE = "QueueConfiguration"
_OTHER_KINDS = ("TopicConfiguration", "CloudFunctionConfiguration", "EventBridgeConfiguration")
_ADVICE = f"use a {_QUEUE} with the Queue {target_arn('NAME')}"
#: `mc mirror --watch` asks for them, even of a single bucket.
_OF_BUCKETS = ("s3:BucketCreated:*", "s3:BucketRemoved:*")


class NotificationOperations:
    """Shows and replaces the rules of buckets, and streams their events."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the rules of a bucket."""
        rules = await self._services.notifications.read(call.bucket)
        return xml_response(_ROOT, {_QUEUE: [_shown(rule) for rule in rules]})

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Replace the rules of a bucket; an empty document removes them."""
        document = await call.document(self._services, _ROOT)
        if any(map(document.all, _OTHER_KINDS)):
            raise S3Error("NotImplemented", f"events go only to webhooks; {_ADVICE}")
        _check_children(document, repeated=_QUEUE)
        # `mc event add --ignore-existing`, which setup scripts repeat, appends the rule again.
        rules = tuple(dict.fromkeys(map(rule_in, document.children)))
        await self._services.notifications.replace(call.bucket, rules)
        return web.Response()

    async def remove(self, call: S3Call) -> web.StreamResponse:
        """Remove the rules of a bucket. Amazon has no such operation, but released versions accept it."""
        await self._services.notifications.replace(call.bucket, ())
        return ReadyResponse(204, {})

    async def listen(self, call: S3Call) -> web.StreamResponse:
        """Send each event as a line of JSON. The format has no errors: clients connect again, and then get one."""
        query = call.parsed.query
        names = {value for name, value in call.parsed.pairs if name == "events" and value not in _OF_BUCKETS}
        wanted = EventFilter(
            events=tuple(sorted(names)), prefix=query.get("prefix", ""), suffix=query.get("suffix", "")
        )
        form = StreamFormat(lambda _: b"", b'{"Records":[]}\n', call.number("ping", PING_S, PING_S_MAX) or 1)
        return await stream_events(call.request, call.access, call.bucket, wanted, _line, form)


def _line(event: Event) -> bytes:
    return msgspec.json.encode({"Records": [event.record()]}) + b"\n"


def _shown(rule: NotificationRule) -> Mapping[str, Content]:
    given = (("prefix", rule.prefix), ("suffix", rule.suffix))
    filters = [{"Name": name, "Value": value} for name, value in given if value]
    return {
        "Id": rule.id or None,
        "Queue": target_arn(rule.target),
        "Event": rule.events,
        "Filter": {"S3Key": {"FilterRule": filters}} if filters else None,
    }


def rule_in(element: Element) -> NotificationRule:
    """Return the rule in a QueueConfiguration. Raises S3Error."""
    _check_children(element, "Id", "Queue", "Filter", repeated="Event")
    arn = element.get("Queue")
    events = tuple(one.text.strip() for one in element.all("Event"))
    if arn is None or not events:
        raise S3Error("MalformedXML", f"a {_QUEUE} has a Queue and at least one Event")
    if (target := target_of_arn(arn.strip())) is None:
        raise S3Error("InvalidArgument", f"Unable to validate the destination: {_ADVICE}")
    rule = NotificationRule(target=target, events=events, **_filters_in(element))
    # Amazon assigns a missing id. This one is the same when the request is repeated.
    rule_id = element.get("Id") or hashlib.sha256(msgspec.json.encode(rule)).hexdigest()[:16]
    return msgspec.structs.replace(rule, id=rule_id)


def _filters_in(rule: Element) -> dict[str, str]:
    found: dict[str, str] = {}
    for element in rule.all("Filter"):
        _check_children(element, "S3Key")
        for key in element.children:
            _check_children(key, repeated="FilterRule")
            for one in key.children:
                _check_children(one, "Name", "Value")
                name = (one.get("Name") or "").strip().lower()
                if name not in ("prefix", "suffix") or name in found:
                    raise S3Error("InvalidArgument", "a filter has at most one rule named prefix and one named suffix")
                found[name] = one.get("Value") or ""
    return found


def _check_children(element: Element, *single: str, repeated: str = "") -> None:
    """Refuse what would otherwise be ignored: a misspelled filter would select everything."""
    for child in element.children:
        if child.name != repeated and (child.name not in single or len(element.all(child.name)) > 1):
            raise S3Error("MalformedXML", f"{child.name[:100]} is unknown or repeated in {element.name}")
