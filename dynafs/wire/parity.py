"""The parity of a stripe, from the ISA-L that pyeclib has loaded.

pyeclib clears six buffers, copies the chunk into them and the fragments out again, which takes three times as long as
the arithmetic, and all of it holds the interpreter lock. ISA-L's own function reads the chunk where it is.
"""

import ctypes
from collections.abc import Sequence
from contextlib import suppress

from dynafs.ring.fragments import DATA_SLOTS, PARITY_SLOTS, SLOTS

#: In pyeclib's wheels, and in a build against the system's libraries.
LIBRARY_NAMES = ("libisal-pyeclib.so.2", "libisal.so.2")
#: ISA-L expands each coefficient to a table of this size.
TABLE_SIZE_BYTES = 32


class ParityCoder:
    """Computes parity with the Cauchy matrix."""

    def __init__(self, library: ctypes.CDLL) -> None:
        matrix = ctypes.create_string_buffer(SLOTS * DATA_SLOTS)
        self._tables = ctypes.create_string_buffer(PARITY_SLOTS * DATA_SLOTS * TABLE_SIZE_BYTES)
        library.gf_gen_cauchy1_matrix(matrix, SLOTS, DATA_SLOTS)
        library.ec_init_tables(DATA_SLOTS, PARITY_SLOTS, ctypes.byref(matrix, DATA_SLOTS * DATA_SLOTS), self._tables)
        self._encode = library.ec_encode_data

    def fill(self, fragments: Sequence[bytearray], payload_bytes: int) -> None:
        """Compute the payloads of the last two of six fragments from those of the others."""
        assert len(fragments) == SLOTS
        assert min(map(len, fragments)) >= payload_bytes
        starts = [ctypes.c_char.from_buffer(one) for one in fragments]
        data = (ctypes.c_void_p * DATA_SLOTS)(*map(ctypes.addressof, starts[:DATA_SLOTS]))
        parity = (ctypes.c_void_p * PARITY_SLOTS)(*map(ctypes.addressof, starts[DATA_SLOTS:]))
        self._encode(payload_bytes, DATA_SLOTS, PARITY_SLOTS, self._tables, data, parity)


def find_coder() -> ParityCoder | None:
    """Return a coder, None if pyeclib has its ISA-L under another name."""
    for name in LIBRARY_NAMES:
        with suppress(OSError, AttributeError):
            return ParityCoder(ctypes.CDLL(name))
    return None
