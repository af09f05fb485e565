"""Where the ceiling of a node's hybrid clock is stored.

A clock that has started again (`replica.stamps`) keeps its ceiling in a fact. Release 0.4.0 knows only the first name
of the clock and the store's ceiling, which must therefore never fall: after a downgrade, times would be issued again.
"""

from dynafs.ports import Store
from dynafs.storage.index.stored import decode_stored

REWOUND_CEILING_FACT = "clock_ceiling:rewound"


def stored_ceiling(store: Store) -> int:
    """Return the durable ceiling of the hybrid clock that is in use, 0 if there is none."""
    data = store.fact(REWOUND_CEILING_FACT)
    return decode_stored("ceiling of the clock", int, data) if data else store.clock_ceiling()
