"""How `dynafs minio server` hands the webhooks of its variables to its nodes."""

from collections.abc import Mapping

import msgspec

from dynafs.core.access.targets import Target

#: Internal. Its value has secrets.
WEBHOOKS_VARIABLE = "_DYNAFS_WEBHOOKS"
#: By name. None turns off the one that MinIO has stored.
Webhooks = dict[str, Target | None]


def webhooks_text(webhooks: Webhooks) -> str:
    """Return the value of the variable."""
    return msgspec.json.encode(webhooks).decode()


def webhooks_in(environment: Mapping[str, str]) -> Webhooks:
    """Return the webhooks that the variable declares."""
    return msgspec.json.decode(environment.get(WEBHOOKS_VARIABLE, "{}"), type=Webhooks)
