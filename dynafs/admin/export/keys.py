"""The keys with which an export decrypts files."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from dynafs.admin.export.source import Source
from dynafs.config.master_key import MASTER_KEYS, parse_master_key
from dynafs.config.secret_files import SIZE_BYTES_MAX
from dynafs.config.user_files import decode_text, user_path
from dynafs.core.files.envelope import KEY_SIZE_BYTES, Envelope
from dynafs.core.files.file_key import FileKey, RangeDecryptor
from dynafs.errors import CustomerKeyRequired, CustomerKeyWrong, MasterKeyGivenUp, MasterKeyUnavailable, RequestInvalid
from dynafs.objects.catalog.keyring import OpenedKeys


def read_key(path: Path) -> bytes:
    """Return the key in a file. Unlike a master key, a customer's is often text. Raises RequestInvalid, OSError."""
    with path.open("rb") as file:
        data = file.read(SIZE_BYTES_MAX)
    if len(data) >= KEY_SIZE_BYTES and not data[KEY_SIZE_BYTES:].strip():
        return data[:KEY_SIZE_BYTES]
    return _parsed(decode_text(data, path, "replace"), str(path))


def master_keys_in(environment: Mapping[str, str]) -> Iterator[bytes]:
    """Yield the master keys that a node would take from its variables. Raises like `read_key`."""
    for variable in MASTER_KEYS.values():
        if text := environment.get(variable):
            yield _parsed(text, variable)
        if file := environment.get(f"{variable}_FILE"):
            yield read_key(user_path(file))


def _parsed(text: str, origin: str) -> bytes:
    try:
        return parse_master_key(text)
    except ValueError:
        raise RequestInvalid(origin, f"holds no key of {KEY_SIZE_BYTES} bytes, raw, in base64 or in hex") from None


class ExportKeys:
    """Finds the key of each file among those that the operator has given."""

    def __init__(self, sources: Sequence[Source], master_keys: Sequence[bytes], customer_keys: Sequence[bytes]) -> None:
        # From every ring: a directory from before a rotation opens with the master key of its time.
        rings = sorted((one.ring for one in sources if one.ring), key=lambda one: one.version, reverse=True)
        in_rings = [key_set for one in rings for key_set in one.store_keys.sets]
        kept = [key_set for one in sources for key_set in one.kept_keys]
        self._store_keys = OpenedKeys((*in_rings, *kept), master_keys)
        self._customer_keys = customer_keys
        self._given_up = set(rings[0].store_keys.given_up if rings else ())

    def of(self, envelope: Envelope) -> FileKey:
        """Return the key of a file. Raises CustomerKeyRequired, and like `Keyring.file_key`."""
        if envelope.has_customer_key:
            for key in self._customer_keys:
                with suppress(CustomerKeyWrong):
                    return FileKey.of(envelope, key)
            raise CustomerKeyRequired("encrypted with a customer key (SSE-C) that no --customer-key-file holds")
        if (file_key := self._store_keys.file_key(envelope)) is not None:
            return file_key
        if closed := self._store_keys.closed_with(envelope.key_id):
            wanted = " or ".join(dict.fromkeys(one.fingerprint for one in closed))
            if self._given_up.issuperset(one.fingerprint for one in closed):
                raise MasterKeyGivenUp(f"encrypted (SSE-S3) with master key {wanted}, which was lost and given up")
            raise MasterKeyUnavailable(f"encrypted (SSE-S3); pass master key {wanted} with --master-key-file")
        raise MasterKeyUnavailable(f"encrypted with store key {envelope.key_id}; add a directory whose ring is intact")


def decrypted(key: FileKey, size_bytes: int, stored: Iterable[bytes]) -> Iterator[memoryview]:
    """Yield the contents of a file from all of its stored bytes. Raises DecryptionFailed."""
    decryptor = RangeDecryptor(key, 0, size_bytes)
    yield from map(decryptor.feed, stored)
    decryptor.finish()
