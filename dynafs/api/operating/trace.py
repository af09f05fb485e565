"""Traced requests."""

from datetime import datetime
from typing import Literal

import msgspec

from dynafs.api.scalars import Count

Api = Literal["native", "console", "s3", "sts", "website"]


class TracedRequest(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A request that has ended. It has no secrets, but its texts come from the client and may have any characters.

    time: of its end. request: its id. address: of the client, as policies see it. operation: such as GetObject, in any
    API; method and route where S3 has no name for it. target: percent-encoded path and query; values that may be secret
    are `...`. status: 0 when the client left before a response. received_bytes, sent_bytes: of the bodies. key: id of
    the access key, `token` for http.token, `anonymous`; empty when the request had none that is valid. claimed_key: the
    existing key that such a request named. session: id of the temporary key, whose parent is `key`. version: id of the
    one that was read. source: BUCKET/PATH of what is copied or moved. error: its code, as the client's API names it;
    a download that broke off has one in spite of its status. denied_by: the rule that refused it, or one of its
    objects. is_stream: it followed events, so its duration says nothing about speed. objects: of a bulk delete or a
    form; a trace gets the first few that have its prefix. object_count: how many have it. queued_ms: the part of its
    duration in which it waited for its turn, because the node was busy.
    """

    time: datetime
    node: str
    request: str
    api: Api
    address: str
    operation: str
    method: str
    target: str
    status: int
    received_bytes: Count
    sent_bytes: Count
    duration_ms: float
    key: str = ""
    key_name: str = ""
    claimed_key: str = ""
    session: str = ""
    bucket: str = ""
    object: str = ""
    objects: list[str] = []
    object_count: Count = 0
    version: str = ""
    source: str = ""
    range: str = ""
    error: str = ""
    denied_by: str = ""
    user_agent: str = ""
    is_stream: bool = False
    queued_ms: float = 0.0

    @property
    def has_failed(self) -> bool:
        """Whether it was refused, failed or broke off, in whole or in part."""
        return bool(self.error or self.denied_by) or not 0 < self.status < 400
