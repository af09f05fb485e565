"""Session tokens: what they remember, and hostile ones."""

import base64

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.wire.session_token import TOKEN_LENGTH_MAX, WRITES_MAX, OwnWrite, SessionToken

pytestmark = pytest.mark.everyday

WRITES = st.builds(OwnWrite.of, st.binary(max_size=3), st.builds(Stamp, st.integers(0, 2**64 - 1), st.text(max_size=3)))


@given(st.lists(WRITES, max_size=2 * WRITES_MAX), st.lists(WRITES, max_size=5))
def test_token_keeps_the_latest_writes(writes: list[OwnWrite], more: list[OwnWrite]) -> None:
    """One for each file, whatever their order; the text stays short and stands for the same."""
    token = SessionToken().merge(*writes).merge(*more)
    files = {write.file for write in writes + more}
    assert len(token.writes) == min(len(files), WRITES_MAX)
    for write in token.writes:
        assert write == max(one for one in writes + more if one.file == write.file)
    assert len(str(token)) <= TOKEN_LENGTH_MAX
    assert SessionToken.read(str(token)) == token


@given(
    st.one_of(st.text(max_size=100), st.binary(max_size=900).map(lambda data: base64.urlsafe_b64encode(data).decode()))
)
def test_hostile_text_is_a_small_token_or_none(text: str) -> None:
    """Never an exception."""
    token = SessionToken.read(text)
    assert token is None or len(token.writes) <= WRITES_MAX


@pytest.mark.parametrize(("keeps_both", "is_in"), [(False, True), (True, False)])
def test_later_version_hides_a_write_only_where_the_last_one_wins(keeps_both: bool, is_in: bool) -> None:
    """Where both are kept, a record without the write lacks a version."""
    write = OwnWrite.of(b"f", Stamp(5, "n1"))
    later = Version(Stamp(6, "n2"), VersionKind.FILE, keeps_both=keeps_both)
    assert write.is_in(Record.of({}, [later])) is is_in
    assert write.is_in(Record.of({"n1": 5}, [later]))
    assert not write.is_in(Record.of({"n1": 4}, []))


def test_token_needs_both_its_format_and_whole_writes() -> None:
    texts = (
        base64.urlsafe_b64encode(data).decode() for data in (b"\1" + bytes(20), b"\2" + bytes(20), b"\1" + bytes(19))
    )
    assert [SessionToken.read(text) is not None for text in texts] == [True, False, False]


def test_token_names_the_write_of_each_file() -> None:
    first, second = (OwnWrite.of(key, Stamp(5, "n1")) for key in (b"f", b"g"))
    token = SessionToken().merge(first, second)
    assert [token.write_of(key) for key in (b"f", b"g", b"h")] == [first, second, None]
