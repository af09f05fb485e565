"""The first access key and buckets of a managed node.

Each is created once, so a restart does not bring back a revoked key or a deleted bucket.
"""

import asyncio
import secrets
from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple, Self

from dynafs.access import ANONYMOUS_ID, AccessKey, Credential, check_key_id, check_secret
from dynafs.access.key import FIRST_KEY_ID, weak_secret_warning
from dynafs.cli.nodes.managed import ACCESS_KEY_FILE, PROVISIONED_FILE, ManagedDirectory
from dynafs.config.path_checks import exists
from dynafs.config.problems import Problems
from dynafs.config.secret_files import secret_in
from dynafs.errors import BucketClosing, NotFound, OutcomeUnknown, Overloaded, QuorumError
from dynafs.files.name import check_bucket
from dynafs.gateway.authorization import ROOT_KEY
from dynafs.observe.events import get_logger
from dynafs.services import Services

log = get_logger()

ID_VARIABLE, SECRET_VARIABLE, BUCKETS_VARIABLE = "DYNAFS_ACCESS_KEY_ID", "DYNAFS_SECRET_ACCESS_KEY", "DYNAFS_BUCKETS"
RETRY_S = 0.2


class Provisions(NamedTuple):
    """What the environment asks for."""

    key: Credential | None
    buckets: list[str]

    @classmethod
    def of(cls, environment: Mapping[str, str], problems: Problems) -> Self:
        """Read and validate the variables."""
        key_id, secret = (secret_in(environment, name, problems) for name in (ID_VARIABLE, SECRET_VARIABLE))
        if key_id or secret:
            problems.check(ID_VARIABLE, lambda text, _: check_key_id(text), key_id)
            problems.check(SECRET_VARIABLE, lambda text, _: check_secret(text), secret)
        if key_id in (ROOT_KEY.id, ANONYMOUS_ID):
            problems.add(ID_VARIABLE, f"{key_id} is reserved")
        buckets = environment.get(BUCKETS_VARIABLE, "").replace(",", " ").split()
        for bucket in buckets:
            problems.check(BUCKETS_VARIABLE, lambda text, _: check_bucket(text), bucket)
        return cls(Credential(key_id, secret) if key_id else None, buckets)


def secret_warnings(environment: Mapping[str, str]) -> list[str]:
    """Return the warning about a weak secret of the first key, if any."""
    secret = secret_in(environment, SECRET_VARIABLE, Problems())
    return [f"{SECRET_VARIABLE}: {warning}"] if secret and (warning := weak_secret_warning(secret)) else []


def new_access_key() -> str:
    """Return a first access key as ID.SECRET."""
    return f"{FIRST_KEY_ID}.{secrets.token_hex(30)}"


def provisions_of(managed: ManagedDirectory, environment: Mapping[str, str]) -> Provisions:
    """Return what the environment asks for, with the generated key if it names none. Raises ConfigError, OSError."""
    problems, path = Problems(), managed.path / ACCESS_KEY_FILE
    wanted = Provisions.of(environment, problems)
    problems.raise_if_any()
    if wanted.key is not None or not exists(path):
        return wanted
    key_id, _, secret = path.read_text(errors="replace").strip().partition(".")
    return Provisions(Credential(key_id, secret) if secret else None, wanted.buckets)


async def provision(services: Services, managed: ManagedDirectory, wanted: Provisions) -> None:
    """Create what has not been created before, waiting for a quorum. Raises DynafsError, OSError."""
    # A node that joined later cannot know what has been revoked or deleted since the cluster was founded.
    if all(member.node != services.settings.node.name for member in services.settings.cluster.members):
        return
    if not exists(managed.path / PROVISIONED_FILE):
        while services.disk.is_blank and (wanted.key or wanted.buckets):  # noqa: ASYNC110
            await asyncio.sleep(RETRY_S)
        # Nor can a founder that lost this record with its disk.
        if services.disk.is_lost:
            (managed.path / ACCESS_KEY_FILE).unlink(missing_ok=True)
            return
    while True:
        with suppress(QuorumError, OutcomeUnknown, Overloaded, BucketClosing):
            await _create(services, managed, wanted)
            return
        await asyncio.sleep(RETRY_S)


async def _create(services: Services, managed: ManagedDirectory, wanted: Provisions) -> None:
    done = managed.read_json(PROVISIONED_FILE, list[str]) or []
    for bucket in wanted.buckets:
        if (entry := f"bucket {bucket}") not in done:
            await services.buckets.find_or_make(bucket)
            done.append(entry)
    if wanted.key is not None and (entry := f"key {wanted.key.key_id}") not in done:
        key = AccessKey(
            id=wanted.key.key_id, name="first key", created_unix_ms=services.clock.wall_ms(), rights=ROOT_KEY.rights
        )
        try:
            await services.access_keys.show(key.id)
        except NotFound:
            await services.access_keys.store(key.with_grant("*", ("admin",)), wanted.key.secret)
        done.append(entry)
    await asyncio.to_thread(managed.write_json, PROVISIONED_FILE, done)
    known = wanted.key and await services.access_keys.find(wanted.key.key_id)
    if wanted.key and known and known.secret != wanted.key.secret:
        reason = f"key {known.key.id} exists and keeps its secret; `dynafs key set-secret` changes it"
        log.warning("node.not_provisioned", reason=reason)
    elif known and (warning := weak_secret_warning(known.secret)):
        log.warning("node.weak_secret", reason=f"{SECRET_VARIABLE}: {warning}")
