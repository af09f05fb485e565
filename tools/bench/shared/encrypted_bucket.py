"""A second bucket, in which a store encrypts every object."""

import os
from base64 import b64encode

from tools.bench.deployed.programs import run
from tools.bench.deployed.store import Store
from tools.bench.deployed.systems import Dynafs
from tools.bench.s3_requests import BUCKET

#: Follows the name of the usual bucket.
ENCRYPTED = "-encrypted"
KEY_FILE = "master.key"


def add_master_key(store: Store) -> None:
    """Give a master key to a store that has not started yet."""
    key = b64encode(os.urandom(32)).decode()
    if isinstance(store, Dynafs):
        path = store.folder / KEY_FILE
        path.touch(0o600)
        path.write_text(key)
        store.environment["DYNAFS_MASTER_KEY_FILE"] = str(path)
    else:
        store.environment["MINIO_KMS_SECRET_KEY"] = f"bench:{key}"


def provide_encrypted_bucket(store: Store) -> None:
    """Create the bucket in a running store that has a master key."""
    if isinstance(store, Dynafs):
        store.turn_on_encryption(KEY_FILE)
    for command in ("mc mb", "mc encrypt set sse-s3"):
        run([*command.split(), f"s/{BUCKET}{ENCRYPTED}"], store.client_environment(""), store.folder)
