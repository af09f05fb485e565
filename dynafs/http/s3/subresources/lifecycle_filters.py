"""The Filter of a lifecycle rule. Whatever is not understood is refused: ignoring it would delete more. Pure."""

from collections.abc import Mapping
from enum import StrEnum

import msgspec

from dynafs.core.files.lifecycle import SIZE_BYTES_MAX, FileFilter, SizeOver, SizeUnder
from dynafs.core.files.tags import FILE_TAGS_MAX, encoded_tags
from dynafs.errors import RequestInvalid
from dynafs.http.s3.documents import Content, Element
from dynafs.http.s3.errors import S3Error

_OVER = "ObjectSizeGreaterThan"
_UNDER = "ObjectSizeLessThan"


class AndForm(StrEnum):
    """How a client wrote an And, which may have a single condition or an empty Prefix."""

    BARE = "bare"
    WITH_PREFIX = "prefix"


def filter_in(element: Element) -> FileFilter:
    """Return the files that a Filter selects. Raises S3Error."""
    # MinIO adds an empty Prefix to other conditions.
    given = [one for one in element.children if one.name != "Prefix" or one.text or one.children]
    if len(given) > 1:
        raise S3Error("MalformedXML", "a Filter has one condition; put several into an And")
    if given and given[0].name == "And":
        element = given[0]
        if not element.children:
            raise S3Error("MalformedXML", "an And needs conditions; an empty Filter is for all objects")
    _check_texts(element, ("Prefix", _OVER, _UNDER), but="Tag")
    over = _size_in(element, _OVER, SizeOver)
    under = _size_in(element, _UNDER, SizeUnder)
    return FileFilter(element.get("Prefix") or "", _tags_in(element) or None, over, under)


def _check_texts(element: Element, known: tuple[str, ...], but: str = "") -> None:
    if element.text.strip():
        raise S3Error("MalformedXML", f"{element.name} has text instead of elements")
    for child in element.children:
        if child.name == but:
            continue
        if child.name not in known:
            raise S3Error("MalformedXML", f"{element.name} has an unknown element {child.name[:50]}")
        if child.children or len(element.all(child.name)) > 1:
            raise S3Error("MalformedXML", f"{element.name} has at most one {child.name}, with only text in it")


def _size_in(element: Element, name: str, kind: object) -> int | None:
    text = element.get(name)
    try:
        return None if text is None else int(msgspec.convert(text.strip(), kind, strict=False))
    except msgspec.ValidationError:
        least = 1 if name == _UNDER else 0
        raise S3Error("InvalidRequest", f"'{name}' must be from {least} to {SIZE_BYTES_MAX}") from None


def _tags_in(element: Element) -> dict[str, str]:
    tags: dict[str, str] = {}
    for one in element.all("Tag"):
        _check_texts(one, ("Key", "Value"))
        if (key := one.get("Key")) is None:
            raise S3Error("MalformedXML", "a Tag needs a Key")
        if key in tags:
            raise S3Error("InvalidRequest", "two tags of a filter have the same key")
        tags[key] = one.get("Value") or ""
    try:
        encoded_tags(tags.items(), FILE_TAGS_MAX)
    except RequestInvalid as error:
        raise S3Error("InvalidRequest", error.reason) from None
    return tags


def and_form_in(element: Element) -> AndForm | None:
    """Return the form of the And in a Filter, None without one."""
    return next((AndForm.WITH_PREFIX if one.all("Prefix") else AndForm.BARE for one in element.all("And")), None)


def shown_filter(files: FileFilter, form: AndForm | None, *, is_empty: bool) -> Mapping[str, Content]:
    """Return the contents of a Filter element.

    is_empty: whether the client wrote the Filter without any child element.
    """
    tags = [{"Key": key, "Value": value} for key, value in (files.tags or {}).items()]
    sizes = {_OVER: files.size_bytes_over, _UNDER: files.size_bytes_under}
    count = (1 if files.prefix else 0) + len(tags) + sum(one is not None for one in sizes.values())
    has_prefix = files.prefix or form is AndForm.WITH_PREFIX or not (count or is_empty)
    conditions: dict[str, Content] = {"Prefix": files.prefix if has_prefix else None, "Tag": tags, **sizes}
    return {"And": conditions} if form or count > 1 else conditions
