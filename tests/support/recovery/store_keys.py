"""Store keys in the ring state of an earlier release."""

import os
from dataclasses import replace

from dynafs.config.master_key import key_fingerprint
from dynafs.core.files.file_key import wrap_key
from dynafs.core.ring.store_keys import StoreKeys
from dynafs.core.ring.transition import RingState


def wrapped_by(master_key, *keys):
    salts = [os.urandom(16) for _ in keys]
    wrapped = tuple((salt, wrap_key(key, master_key, salt)) for salt, key in zip(salts, keys, strict=True))
    return StoreKeys(wrapped, key_fingerprint(master_key), len(keys), is_for_all=True)


async def learn_from_earlier_release(cluster, store_keys):
    """Give all nodes a later state that says nothing of its descent."""
    for node in cluster.nodes.values():
        register = node.services.register
        await register.learn(replace(RingState.first(node.ring).with_store_keys(store_keys), version=50))
