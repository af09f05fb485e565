"""File names."""

import pytest

from dynafs.core.files import FileName
from dynafs.core.files.name import check_key, common_prefix
from dynafs.errors import NameInvalid

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize("bucket", ["a", "0", "Z9._-", "a" * 63])
def test_key_of_a_valid_name_passes_the_check_and_gives_the_name_back(bucket: str) -> None:
    for name in (FileName.parse(bucket, "é" * 512), FileName.parse(bucket, "\n/~"), FileName.of_bucket(bucket)):
        check_key(name.key)
        assert FileName.from_key(name.key) == name


@pytest.mark.parametrize(
    "key",
    [
        b"",
        b"demo",
        b"demo\0",
        b"demo\0a\0b",
        b"demo\0\xfe\xfe",
        b"\0\xfe",
        b"\0",
        b"\0.a",
        b"/\0a",
        b"d\0" + b"x" * 1025,
        b"d\0" + "é".encode() * 513,
    ],
)
def test_invalid_keys_are_rejected(key: bytes) -> None:
    """Invalid keys are rejected; a record under such a key could never be listed, read or deleted."""
    with pytest.raises(NameInvalid):
        check_key(key)


@pytest.mark.parametrize("path", ["", "a\0b", "x" * 1025, "é" * 513, "\ud800"])
def test_parse_refuses_paths_that_cannot_be_stored(path: str) -> None:
    """Empty names, NUL, more than 1024 bytes and broken UTF-8 are rejected with the name of the field."""
    with pytest.raises(NameInvalid) as caught:
        FileName.parse("demo", path)
    assert caught.value.evidence["field"] == "path"


@pytest.mark.parametrize("bucket", ["", ".a", "~a", "-a", "a\n", "a" * 64, "a/b", "ä", "a b"])
def test_parse_refuses_bucket_names(bucket: str) -> None:
    """Bucket names are restricted to short, plain ones."""
    with pytest.raises(NameInvalid) as caught:
        FileName.parse(bucket, "x")
    assert caught.value.evidence["field"] == "bucket"


@pytest.mark.parametrize("path", ["..", "a/../b", "a b", "a%2Fb", "日本", "x" * 1024, "/lead", "trail/"])
def test_parse_takes_any_other_path_as_it_is(path: str) -> None:
    """Paths are opaque: nothing is normalised."""
    assert FileName.parse("demo", path).path == path


@pytest.mark.parametrize(
    ("path", "prefix", "folded"), [("a/b/c", "", "a/"), ("a/b/c", "a/", "a/b/"), ("abc", "", ""), ("a/b", "a/b", "")]
)
def test_common_prefix_folds_behind_the_prefix(path: str, prefix: str, folded: str) -> None:
    """A name is folded at the first delimiter after the prefix."""
    assert common_prefix(path, prefix, "/") == folded
    assert common_prefix(path, prefix, "--") == ""
