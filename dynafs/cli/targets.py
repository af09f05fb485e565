"""Arguments that name a bucket, a folder or a file in the cluster. Each may be a URL, as other tools need it.

No bucket has a colon in its name, so a scheme is never part of one.
"""

import re
from typing import Annotated, Any

import typer

from dynafs.core.ring.names import excerpt

_SCHEME = re.compile(r"^(s3|dynafs)://", re.ASCII | re.IGNORECASE)


def is_url(text: str) -> bool:
    """Return whether an argument begins with s3:// or dynafs://."""
    return bool(_SCHEME.match(text))


def without_scheme(text: str) -> str:
    """Return BUCKET/PATH of an argument. Nothing is decoded: as in aws, % and ? are part of the name."""
    return _SCHEME.sub("", text)


def as_destination(text: str) -> str:
    """Return BUCKET/PATH of a destination for single files. As in aws, s3://BUCKET keeps their names."""
    target = without_scheme(text)
    return f"{target}/" if is_url(text) and target and "/" not in target else target


def bucket_alone(text: str) -> str:
    """Return the bucket in BUCKET, BUCKET/ or their URLs. Raises BadParameter."""
    bucket, _, path = without_scheme(text).partition("/")
    if path:
        raise typer.BadParameter(f"{excerpt(text)}: this command takes a bucket without a path")
    return bucket


def path_argument(meaning: str, metavar: str = "BUCKET/PATH") -> Any:
    """Declare an argument that the command gets without a scheme."""
    return typer.Argument(metavar=metavar, help=meaning, parser=without_scheme)


def bucket_argument(meaning: str) -> Any:
    """Declare an argument that the command gets as the name of a bucket."""
    return typer.Argument(metavar="BUCKET", help=meaning, parser=bucket_alone)


BucketArgument = Annotated[str, bucket_argument("A bucket.")]
FileArgument = Annotated[str, path_argument("An object in the cluster.")]
