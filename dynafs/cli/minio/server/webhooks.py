"""MINIO_NOTIFY_WEBHOOK_*, which become targets of events."""

import re
from collections import defaultdict

from dynafs.cli.minio.server.translation import Translation
from dynafs.core.access.minio.webhooks import DEFAULT_NAME, webhook_target
from dynafs.errors import RequestInvalid
from dynafs.launch.webhooks import WEBHOOKS_VARIABLE, Webhooks, webhooks_text

_PREFIX = "MINIO_NOTIFY_WEBHOOK_"
_VARIABLE = re.compile(
    rf"{_PREFIX}(ENABLE|ENDPOINT|AUTH_TOKEN|QUEUE_DIR|QUEUE_LIMIT|COMMENT|CLIENT_CERT|CLIENT_KEY)(?:_(.+))?"
)


def translate_webhooks(found: Translation) -> None:
    """Declare the webhooks. As in MinIO, one that is unusable does not stop the start. URLs and tokens are secret."""
    given = defaultdict[str, dict[str, str]](dict)
    for variable in filter(None, map(_VARIABLE.fullmatch, sorted(found.left))):
        given[variable[2] or DEFAULT_NAME][variable[1].lower()] = found.take(variable[0])
    webhooks: Webhooks = {}
    for name, settings in given.items():
        suffix = "" if name == DEFAULT_NAME else f"_{name}"
        source = f"{_PREFIX}*{suffix}"
        if "enable" not in settings:
            found.ignore(source, f"they take effect only with {_PREFIX}ENABLE{suffix}=on")
            continue
        try:
            webhooks[name] = webhook_target(name, settings)
        except RequestInvalid as error:
            found.ignore(source, error.message)
        else:
            found.translated.append(f"{source} -> {'the' if webhooks[name] else 'no'} webhook {name}")
    if webhooks:
        found.variables[WEBHOOKS_VARIABLE] = webhooks_text(webhooks)
