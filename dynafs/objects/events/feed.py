"""The events of one node's own requests and jobs, for listeners in its process. Nothing is stored or replayed."""

from collections.abc import Callable

from dynafs.objects.events.event import Event

#: Called within the request that has made the change, so it must neither block nor raise.
Listener = Callable[[Event], None]


class EventFeed:
    """Passes events on to listeners.

    listeners: the listeners of each bucket. A bucket without any has no entry.
    """

    def __init__(self) -> None:
        self.listeners: dict[str, list[Listener]] = {}

    def subscribe(self, bucket: str, listener: Listener) -> None:
        """Add a listener for one bucket."""
        self.listeners.setdefault(bucket, []).append(listener)

    def unsubscribe(self, bucket: str, listener: Listener) -> None:
        """Remove a listener."""
        self.listeners[bucket].remove(listener)
        if not self.listeners[bucket]:
            del self.listeners[bucket]

    def publish(self, event: Event) -> None:
        """Pass an event to its listeners."""
        for listener in tuple(self.listeners.get(event.bucket, ())):
            listener(event)
