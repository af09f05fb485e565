"""Incomplete multipart uploads."""

from urllib.parse import unquote_plus

from dynafs.mirror.s3.endpoint import RequestFailed
from dynafs.mirror.s3.folder import Folder

#: The key of uploads that only ask the store something, and are never completed.
PROBE = ".dynafs-mirror-probe"


def uploads_of(folder: Folder, key: str) -> list[str]:
    """Return the ids of up to 1,000 uploads of exactly this key. MinIO lists them in no other way."""
    path = folder.prefix + key
    page = folder.endpoint.call("list_multipart_uploads", Bucket=folder.bucket, Prefix=path, EncodingType="url")
    return [one["UploadId"] for one in page.get("Uploads", ()) if path in (one["Key"], unquote_plus(one["Key"]))]


def abort_upload(folder: Folder, key: str, upload_id: str) -> None:
    """Abort an upload, unless it is gone."""
    try:
        folder.endpoint.call("abort_multipart_upload", **folder.at(key), UploadId=upload_id)
    except RequestFailed as error:
        if error.status != 404:
            raise


def abort_uploads(folder: Folder, key: str) -> None:
    """Abort all uploads of a key."""
    for upload_id in uploads_of(folder, key):
        abort_upload(folder, key, upload_id)
