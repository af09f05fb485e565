"""Creates the target's bucket, and says what to do about a name that S3 refuses."""

import re

from dynafs.core.files.name import S3_BUCKET_PATTERN
from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3.endpoint import RequestFailed
from dynafs.mirror.s3.folder import Folder


def create_bucket(source: Folder, target: Folder, *, has_lock: bool, is_dry_run: bool) -> None:
    """Create the target's bucket. Raises MirrorFailed.

    Except in a dry run, the store decides whether the name is valid, since some stores accept more names than S3.
    """
    name = target.bucket
    is_valid = S3_BUCKET_PATTERN.fullmatch(name) is not None
    advice = (
        f"give it another name with --map-bucket {source.bucket}={_suggestion(name)}, "
        f"or create it first if the target is dynafs: dynafs mb {name}"
    )
    if is_dry_run:
        if not is_valid:
            raise MirrorFailed(f"target: S3 refuses to create a bucket named {name}; {advice}")
        return
    try:
        target.endpoint.create_bucket(name, has_lock=has_lock)
    except RequestFailed as error:
        if error.status == 400 and not is_valid:
            raise MirrorFailed(f"{error}; {advice}") from None
        if error.code in ("BucketAlreadyExists", "InvalidBucketName"):
            raise MirrorFailed(f"{error}; choose another name with --map-bucket {source.bucket}=NAME") from None
        raise
    target.inspect()


def _suggestion(name: str) -> str:
    plain = "-".join(re.findall("[a-z0-9]+", name.lower()))
    return plain if S3_BUCKET_PATTERN.fullmatch(plain) else f"bucket-{plain[:50]}-1".replace("--", "-")
