"""Where a node hands its finished requests to whoever traces them."""

from collections.abc import Callable

from dynafs.api.operating.trace import TracedRequest

#: Called before the client has its response, so it must be quick and must not raise.
Sink = Callable[[TracedRequest], None]


class RequestTap:
    """The sinks of one node."""

    def __init__(self) -> None:
        #: Requests test this attribute, so that they make no call while nobody listens.
        self.sinks: tuple[Sink, ...] = ()

    def subscribe(self, sink: Sink) -> None:
        """Pass every request that ends from now on to a sink."""
        self.sinks = (*self.sinks, sink)

    def unsubscribe(self, sink: Sink) -> None:
        """Stop that, if the sink is subscribed."""
        self.sinks = tuple(one for one in self.sinks if one != sink)

    def publish(self, request: TracedRequest) -> None:
        """Pass a request to all sinks."""
        for sink in self.sinks:
            sink(request)
