"""The token of a client's own writes goes with reads of the same files, and with nothing else."""

import pytest

from dynafs.api.headers import SESSION
from dynafs.client.requests.own_writes import OwnWrites
from dynafs.core.causality import Stamp
from dynafs.core.files import FileName
from dynafs.core.wire.session_token import OwnWrite, SessionToken

pytestmark = pytest.mark.everyday


def test_token_goes_with_reads_of_written_files_only() -> None:
    mine, other = FileName("loose", "f"), FileName("loose", "g")
    confirmed = {SESSION: str(SessionToken((OwnWrite.of(mine.key, Stamp(1, "n1")),)))}
    writes = OwnWrites()
    writes.note(confirmed)
    assert writes.fields("GET", mine) == confirmed
    assert writes.fields("PUT", mine) == writes.fields("GET", other) == writes.fields("GET", None) == {}
