"""SSE-S3 in a `LocalCluster`: `make_cluster(**ENCRYPTION)`, start it, then `turn_encryption_on`."""

from base64 import b64encode
from hashlib import sha256

from dynafs.config.master_key import key_fingerprint
from tests.support.local_cluster import LocalCluster

MASTER_KEY_BYTES = sha256(b"a master key for tests only").digest()
#: As in settings and files.
MASTER_KEY = b64encode(MASTER_KEY_BYTES).decode()
ENCRYPTION = {"encryption": {"master_key": MASTER_KEY}}
#: For `cluster.start(name, **KEYLESS)`.
KEYLESS = {"encryption": {"is_keyless": True}}


async def turn_encryption_on(cluster: LocalCluster, for_all: bool = False) -> None:
    node = next(one for one in cluster.nodes.values() if one.settings.encryption.master_key)
    await node.services.encryption.turn_on(key_fingerprint(MASTER_KEY_BYTES), for_all=for_all)


def shorten_settings_cache(monkeypatch) -> None:
    """Make a change of a bucket's default quick. Call it before the bucket is used."""
    monkeypatch.setattr("dynafs.objects.catalog.bucket_settings.LIFETIME_S", 0.1)
