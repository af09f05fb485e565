"""What a node replies to the poll of a trace."""

import msgspec

from dynafs.admin.tracing.tally import TrafficTally
from dynafs.core.wire.compression import compress, decompress
from dynafs.core.wire.messages.listening import PolledTraces
from dynafs.local.ports import Answer


class TracePage(msgspec.Struct, frozen=True, array_like=True):
    """What one trace has collected at one node since the last poll.

    collector: the collector's id. If it changes between polls, the trace has a gap.
    matched: the number of requests that the collector has matched so far.
    waiting: the number of requests that are left for the next page.
    requests: this page's requests, each a `TracedRequest` encoded as MessagePack.
    """

    collector: bytes
    matched: int
    waiting: int
    requests: list[bytes]
    tally: TrafficTally


_decoder = msgspec.msgpack.Decoder(dict[str, TracePage])


def reply_with(pages: dict[str, TracePage]) -> Answer[PolledTraces]:
    """Return the reply for {id of a trace: its page}."""
    body = msgspec.msgpack.encode(pages)
    packed = compress(body)
    return Answer(PolledTraces(len(body) if packed else None), packed or body)


def pages_in(reply: Answer[PolledTraces]) -> dict[str, TracePage]:
    """Undo `reply_with`."""
    size_bytes = reply.message.plain_size_bytes
    return _decoder.decode(reply.body if size_bytes is None else decompress(bytes(reply.body), size_bytes))
