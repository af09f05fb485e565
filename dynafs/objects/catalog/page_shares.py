"""How many rows to ask of each node, so that their pages together cover a number of names.

Names are placed by their hashes, so the number that a node has of any consecutive names is binomial, whatever they look
like. This only affects cost: if a page turns out too short, another round follows.
"""

import math

from dynafs.core.ring.view import RingView

#: Margin above the mean, in standard deviations and in rows. About one page in a thousand is too short.
SPARE_DEVIATIONS = 3
SPARE_ROWS = 1


def ring_share(view: RingView, node: str) -> float:
    """Return the fraction of all names that a node owns; during a ring change, in the ring where it owns more."""
    return max(view.state.ring.loads.get(node, 0), view.ring.loads.get(node, 0)) / view.partition_count


def rows_for(names: int, share: float) -> int:
    """Return the page size for a node that has a fraction of some names."""
    if share >= 1:
        return names
    mean = names * share
    return min(names, math.ceil(mean + SPARE_DEVIATIONS * math.sqrt(mean * (1 - share))) + SPARE_ROWS)
