"""Tags as S3 clients write and read them."""

from collections.abc import Iterable, Mapping
from urllib.parse import parse_qsl

from dynafs.core.files.tags import FILE_TAGS_MAX, encoded_tags
from dynafs.core.files.version import TAGS_FIELD
from dynafs.errors import RequestInvalid
from dynafs.http.headers.fields import Headers
from dynafs.http.s3.documents import Content, Element
from dynafs.http.s3.errors import S3Error

HEADER = "X-Amz-Tagging"
COUNT_HEADER = "X-Amz-Tagging-Count"


def stored_tags(pairs: Iterable[tuple[str, str]], count_max: int) -> str:
    """Return tags as they are stored, empty for none. Raises S3Error."""
    try:
        return encoded_tags(pairs, count_max)
    except RequestInvalid as error:
        raise S3Error("InvalidTag", error.reason) from None


def tags_in(document: Element, count_max: int, name: str = "TagSet") -> str:
    """Return the tags of a document in the form in which they are stored.

    name: the name of the element that contains them.
    Raises S3Error.
    """
    sets = document.all(name)
    if len(sets) != 1:
        raise S3Error("MalformedXML", f"a {document.name} document has one {name}")
    pairs = []
    for one in sets[0].all("Tag"):
        key = one.get("Key")
        value = one.get("Value")
        if key is None or value is None:
            raise S3Error("MalformedXML", "a Tag has a Key and a Value")
        pairs.append((key, value))
    return stored_tags(pairs, count_max)


def given_tags(headers: Headers) -> str:
    """Return the tags in the header of a write as they are stored. Raises S3Error."""
    if not (text := headers.get(HEADER)):
        return ""
    try:
        pairs = parse_qsl(text, keep_blank_values=True, errors="strict", max_num_fields=FILE_TAGS_MAX * 2)
    except ValueError:
        raise S3Error("InvalidArgument", f"{HEADER}: use up to {FILE_TAGS_MAX} tags as in a query: a=1&b=2") from None
    return stored_tags(pairs, FILE_TAGS_MAX)


def given_field(headers: Headers) -> dict[str, str]:
    """Return the metadata for the tags in the header of a write. Raises S3Error."""
    tags = given_tags(headers)
    return {TAGS_FIELD: tags} if tags else {}


def tag_set(tags: Mapping[str, str]) -> Content:
    """Return the contents of a Tagging document."""
    return {"TagSet": {"Tag": [{"Key": key, "Value": value} for key, value in tags.items()]}}
