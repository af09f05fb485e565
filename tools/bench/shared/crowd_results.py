"""The figures beside crowds and light neighbours."""

from collections.abc import Sequence
from statistics import median

import msgspec

CROWD_TITLES = (
    *("download, ms", "slowest, ms", "GET, ms", "PUT, ms"),
    *("errors", "behind", "worst lag, s", "MiB", "of it in sockets", "processor, s"),
)
LIGHT_TITLES = ("GETs/s alone", "GETs/s beside it", "the reader keeps", "worst lag, s")


class CrowdTurn(msgspec.Struct):
    """One crowd at one store."""

    downs_ms: list[float] = []
    gets_ms: list[float] = []
    puts_ms: list[float] = []
    #: the resets, refusals and timeouts of the crowd and of the measured client
    errors: list[str] = []
    #: how many of the crowd fell behind their rate
    behind: int = 0
    lag_s: float = 0
    #: of the largest node, with its sockets
    peak_mib: int = 0
    sockets_mib: int = 0
    #: of all nodes
    cpu_s: float = 0


class LightTurn(msgspec.Struct):
    """A reader's requests per second, and how far its light neighbour was behind at worst."""

    alone: float
    beside: float
    lag_s: float


def crowd_cells(turns: Sequence[CrowdTurn]) -> list[str]:
    """Return a figure for each of CROWD_TITLES. Errors, lags and memory are those of the worst round."""
    downs_ms = [one for turn in turns for one in turn.downs_ms]
    largest = max(turns, key=lambda turn: turn.peak_mib)
    return [
        _median(downs_ms),
        f"{max(downs_ms):.0f}" if downs_ms else "-",
        _median([one for turn in turns for one in turn.gets_ms]),
        _median([one for turn in turns for one in turn.puts_ms]),
        str(max(len(turn.errors) for turn in turns)),
        str(max(turn.behind for turn in turns)),
        f"{max(turn.lag_s for turn in turns):.1f}",
        str(largest.peak_mib),
        str(largest.sockets_mib),
        _median([turn.cpu_s for turn in turns]),
    ]


def light_cells(turns: Sequence[LightTurn]) -> list[str]:
    """Return a figure for each of LIGHT_TITLES."""
    return [
        f"{median(turn.alone for turn in turns):.0f}",
        f"{median(turn.beside for turn in turns):.0f}",
        f"{100 * median(turn.beside / turn.alone for turn in turns):.0f} %",
        f"{max(turn.lag_s for turn in turns):.1f}",
    ]


def _median(figures: Sequence[float]) -> str:
    return f"{median(figures):.1f}" if figures else "-"
