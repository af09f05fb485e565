"""Decoding of stored bytes. Damage is reported as StoreCorrupt, an error of this node's disk, never of a peer or
client."""

import struct
from collections.abc import Callable
from typing import TypeVar

import msgspec

from dynafs.errors import DynafsError, StoreCorrupt
from dynafs.files import Record
from dynafs.files.version import EMPTY
from dynafs.observe.events import get_logger
from dynafs.observe.failures import LASTING, count_failure
from dynafs.observe.supervision import described
from dynafs.wire.records import decode_record

log = get_logger()

T = TypeVar("T")
Data = TypeVar("Data")

#: Exceptions that decoders raise for damaged bytes.
DAMAGE = (DynafsError, msgspec.MsgspecError, ValueError, TypeError, KeyError, struct.error)


def decode_stored(what: str, decode: Callable[[Data], T], data: Data) -> T:
    """Return the decoded bytes. what: short name of the data. Raises StoreCorrupt."""
    try:
        return decode(data)
    except DAMAGE as error:
        log.error("record.corrupt", what=what, error=described(error))  # noqa: TRY400  the error contains the details
        # A damaged record is followed by its key until it is repaired. Nothing tells when another row is.
        if what != "record":
            cure = "check the disk and run `dynafs census`; a restart clears this warning"
            count_failure("read a row of its index", f"the stored {what} is damaged", LASTING, cure)
        raise StoreCorrupt(f"the stored {what} is damaged: {error}", what=what) from error


def stored_record(data: bytes) -> Record:
    """Return a stored record. Raises StoreCorrupt."""
    return decode_stored("record", decode_record, data) if data else EMPTY
