"""The neighbours that wrk cannot play. Arguments: upload or delete, the number of connections, and the bucket.

The endpoint, key and CA come from the variables of `Store.client_environment`.
"""

import os
import sys
import threading
from base64 import b64encode
from collections.abc import Iterable, Iterator
from hashlib import md5, sha256
from http.client import HTTPSConnection
from xml.etree import ElementTree as ET

from dynafs.core.access.signature_v4 import UNSIGNED
from tools.bench.machine import KIB, MIB
from tools.bench.peers.results import CaseFailed
from tools.bench.s3_requests import Signer
from tools.bench.shared.client import body_of
from tools.bench.shared.neighbours import BATCH

UPLOAD_MIB = 16


class Writer:
    """One connection."""

    def __init__(self, bucket: str) -> None:
        self._url, self._bucket, self._name = os.environ["AWS_ENDPOINT_URL"], bucket, os.urandom(8).hex()
        self._signer = Signer(os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
        self._connection = HTTPSConnection(self._url.removeprefix("https://"))

    def upload(self) -> None:
        """Overwrite one large object again and again."""
        block, length = bytearray(os.urandom(MIB)), {"content-length": str(UPLOAD_MIB * MIB)}
        while True:
            self._request("PUT", f"/uploads/{self._name}", _new_blocks(block), UNSIGNED, length)

    def delete(self) -> None:
        """Add and remove delete markers. If it removed the objects, this neighbour would mostly upload."""
        while True:
            markers = self._delete(f"<Key>{number}</Key>" for number in range(BATCH))
            versions = {one.findtext("{*}Key"): one.findtext("{*}DeleteMarkerVersionId") for one in markers}
            if not all(versions.values()):
                raise CaseFailed("the store added no delete marker")
            self._delete(f"<Key>{name}</Key><VersionId>{version}</VersionId>" for name, version in versions.items())

    def _delete(self, objects: Iterable[str]) -> list[ET.Element]:
        body = f"<Delete>{''.join(f'<Object>{one}</Object>' for one in objects)}</Delete>".encode()
        fields = {"content-md5": b64encode(md5(body).digest()).decode(), "content-length": str(len(body))}
        response = self._request("POST", "?delete", [body], sha256(body).hexdigest(), fields)
        deleted = ET.fromstring(response).findall("{*}Deleted")
        if len(deleted) != BATCH:
            raise CaseFailed(f"only {len(deleted)} objects were deleted: {response[-300:]!r}")
        _report(BATCH)
        return deleted

    def _request(self, method: str, target: str, body: Iterable[bytes], digest: str, fields: dict[str, str]) -> bytes:
        path = f"/{self._bucket}{target}"
        _, signature = self._signer.sign(method, self._url + path, digest, fields)
        self._connection.request(method, path, body, fields | signature)
        return body_of(self._connection)


def _new_blocks(block: bytearray) -> Iterator[bytes]:
    """Stamps prevent deduplication, and take far less of the stores' processors than new random bytes would."""
    for _ in range(UPLOAD_MIB):
        stamp = os.urandom(16)
        for at in range(0, MIB, 16 * KIB):
            block[at : at + len(stamp)] = stamp
        yield bytes(block)
        _report(1)


def _report(units: int) -> None:
    os.write(sys.stdout.fileno(), b"\n" * units)


def _end_all(failure: threading.ExceptHookArgs) -> None:
    print(repr(failure.exc_value), file=sys.stderr, flush=True)
    os._exit(1)


def main(job: str, connections: str, bucket: str) -> None:
    """Work until a request fails."""
    threading.excepthook = _end_all
    for _ in range(int(connections)):
        threading.Thread(target={"upload": Writer.upload, "delete": Writer.delete}[job], args=[Writer(bucket)]).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
