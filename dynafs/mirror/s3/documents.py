"""Documents of settings as plain values, with every element that the store sent. Pure.

An element is its text, or a dict of its children. An element that repeats is a list.
"""

from collections import Counter
from collections.abc import Iterator
from typing import Any
from xml.etree.ElementTree import Element, fromstring
from xml.sax.saxutils import escape

Document = dict[str, Any]

#: {element: the value that says the same as its absence}
_DEFAULTS = {
    **dict.fromkeys(("Filter", "Prefix", "ID", "Id", "Sid", "Value", "TagSet", "Rule", "KMSMasterKeyID"), ""),
    **dict.fromkeys(
        (
            "BlockPublicAcls",
            "IgnorePublicAcls",
            "BlockPublicPolicy",
            "RestrictPublicBuckets",
            "BucketKeyEnabled",
            "ExpiredObjectDeleteMarker",
            "ExpiredObjectAllVersions",
            "ExcludeFolders",
            "IsTruncated",
        ),
        "false",
    ),
    "MfaDelete": "Disabled",
    "Payer": "BucketOwner",
    "EncryptionType": "NONE",
    "BlockedEncryptionTypes": "",
}


def parse(xml: bytes) -> tuple[str, Document]:
    """Return the name of the root, and its children. Raises ParseError."""
    root = fromstring(xml)  # noqa: S314 - botocore's own parser
    return _name(root), _value(root) if len(root) else {}


def _name(element: Element) -> str:
    return element.tag.rpartition("}")[2]


def _value(element: Element) -> Any:
    children: dict[str, list[Any]] = {}
    for child in element:
        children.setdefault(_name(child), []).append(_value(child))
    if not children:
        return "" if (text := element.text or "").isspace() and "\n" in text else text  # mere indentation
    return {name: values if len(values) > 1 else values[0] for name, values in children.items()}


def serialize(root: str, document: Document) -> bytes:
    """Return the XML of a document."""
    return f'<{root} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{_xml(document)}</{root}>'.encode()


def _xml(value: Any) -> str:
    if isinstance(value, str):
        return escape(value, {"\r": "&#13;"})
    return "".join(f"<{name}>{_xml(one)}</{name}>" for name, values in value.items() for one in each(values))


def each(value: Any) -> list[Any]:
    """Return the occurrences of an element that may be missing or repeated."""
    return value if isinstance(value, list) else [] if value is None else [value]


def at(value: Any, *path: str) -> Any:
    """Return a nested element, or None."""
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def normalized(value: Any) -> Any:
    """Return a value without what stores change when they keep it: order, defaults, types, lists of one."""
    if isinstance(value, list):
        items = [one for _, one in sorted({repr(one): one for one in map(normalized, value)}.items())]
        return items[0] if len(items) == 1 else items or ""
    if isinstance(value, dict):
        fields = {name: normalized(value[name]) for name in sorted(value)}
        return {name: one for name, one in fields.items() if one != _DEFAULTS.get(name)} or ""
    return "" if value is None else value if isinstance(value, str) else str(value).lower()


def clauses(value: Any) -> Counter[tuple[str, str]]:
    """Count the innermost elements, each as its path and its text."""

    def below(one: Any, path: str) -> Iterator[tuple[str, str]]:
        if isinstance(one, dict):
            for name, values in one.items():
                for child in each(values):
                    yield from below(child, f"{path}/{name}" if path else name)
        elif path:
            yield path, one

    return Counter(below(normalized(value), ""))


def lost(wanted: Any, kept: Any) -> list[str]:
    """Return the paths of the clauses that are missing or different in what was kept."""
    return sorted({path for path, _ in clauses(wanted) - clauses(kept)})
