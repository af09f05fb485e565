"""Conditions of writes (RFC 9110 sections 13.1.1 and 13.1.2)."""

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import Version, VersionKind
from dynafs.core.files.version import TAGS_FIELD
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from tests.support.file_rules import invalid_field

pytestmark = pytest.mark.everyday

FILE = Version(Stamp(2, "n1"), VersionKind.FILE, b"upload", etag="aa", metadata={TAGS_FIELD: '{"a":"1","b":"2"}'})
DELETED = Version(Stamp(3, "n1"), VersionKind.TOMBSTONE)


@pytest.mark.parametrize(
    ("condition", "file", "absent"),
    [
        (IF_ABSENT, "If-None-Match", None),
        (WriteCondition("*"), None, "If-Match"),
        (WriteCondition('"aa"'), None, "If-Match"),
        (WriteCondition('"b", "aa"'), None, "If-Match"),
        (WriteCondition('W/"aa"'), "If-Match", "If-Match"),
        (WriteCondition(None, '"b"'), None, None),
        (WriteCondition(None, 'W/"aa"'), "If-None-Match", None),
        (WriteCondition('"aa"', '"aa"'), "If-None-Match", "If-Match"),
        (WriteCondition(upload_id=b"upload"), None, "version"),
        (WriteCondition(upload_id=b"other"), "version", "version"),
        (WriteCondition(tags={"a": "1"}), None, "version"),
        (WriteCondition(tags={}), None, None),
        (WriteCondition('"aa"', upload_id=b"upload", tags={"a": "1", "b": "1"}), "version", "If-Match"),
        (WriteCondition('"b"', upload_id=b"upload", tags={"a": "1"}), "If-Match", "If-Match"),
        (WriteCondition('"b"', upload_id=b"other", tags={"a": "2"}), "If-Match", "If-Match"),
    ],
)
def test_condition_names_the_field_that_fails(condition: WriteCondition, file: str | None, absent: str | None) -> None:
    """A deleted file is as absent as one that never was."""
    condition.check()
    for newest, field, etag in ((FILE, file, "aa"), (DELETED, absent, None), (None, absent, None)):
        failure = condition.failure(newest)
        assert (failure and failure.evidence) == (field and {"field": field, "etag": etag})


@pytest.mark.parametrize("value", ["", "aa", '"aa', '*, "aa"', '"a" "b"', '"\xff"', ",  " * 2000 + "x"])
def test_value_that_names_no_tag_is_refused(value: str) -> None:
    """It would never match, so If-None-Match would always hold."""
    assert invalid_field(WriteCondition(value).check) == "If-Match"
    assert invalid_field(WriteCondition("*", value).check) == "If-None-Match"
