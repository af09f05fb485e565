"""Where a peer may be: what each source last said, in the order of how much that counts."""

from enum import IntEnum, auto


class Source(IntEnum):
    """Who says where a peer is. TOLD: a seed, or an operator's command. CALL: the peer has called from that host, which
    is only a guess, because routes and address translation decide it."""

    SETTINGS = auto()
    RING = auto()
    GOSSIP = auto()
    TOLD = auto()
    CALL = auto()


class Whereabouts:
    """The addresses of one peer. The handshake shows who is really there, so a wrong one costs only an attempt."""

    def __init__(self, address: str, source: Source) -> None:
        self._said = {source: address}

    def note(self, address: str, source: Source) -> bool:
        """Replace what a source said; return whether the address is new."""
        is_new = address not in self._said.values()
        # A seed that repeats an outdated ring must not displace what another one knew better.
        if is_new or source is not Source.TOLD:
            self._said[source] = address
        return is_new

    @property
    def all(self) -> list[str]:
        """The addresses to try, in this order."""
        return list(dict.fromkeys(self._said[source] for source in sorted(self._said)))

    @property
    def stated(self) -> list[str]:
        """Those that are not guessed."""
        return list(dict.fromkeys(self._said[source] for source in sorted(self._said) if source is not Source.CALL))
