"""Removes secrets from text that leaves a node."""

import re
from collections.abc import Iterator

import msgspec

from dynafs.config.sections import SECRET_FIELDS, Settings

HIDDEN = "..."
#: The path goes, too: that of a webhook is often its secret.
_URL = re.compile(r"""://(?:[^\s/"]*@)?(?P<host>[^\s/?#'"]*)(?P<rest>[/?#][^\s'"]+)?""")
_CREDENTIAL = re.compile(r"""(bearer |(?:signature|token|secret|password)=)[^\s&,'"]+""", re.IGNORECASE)


def values_of(settings: Settings) -> Iterator[tuple[str, object]]:
    """Yield each SECTION.FIELD with its value, secrets among them."""
    for section, table in msgspec.to_builtins(settings).items():
        for field, value in table.items():
            yield f"{section}.{field}", value


def is_secret(name: str) -> bool:
    """Return whether the value of a SECTION.FIELD must never be shown."""
    return name.partition(".")[2] in SECRET_FIELDS


class Redactor:
    """Hides a node's own secrets, credentials of requests, and all of a URL but its scheme and host."""

    def __init__(self, settings: Settings) -> None:
        secrets = [str(value) for name, value in values_of(settings) if is_secret(name) and value]
        # One may contain another.
        self._secrets = sorted(secrets, key=len, reverse=True)

    def __call__(self, text: str) -> str:
        """Return a text without secrets, and as valid UTF-8."""
        for secret in self._secrets:
            text = text.replace(secret, HIDDEN)
        text = _URL.sub(lambda url: f"://{url['host']}/{HIDDEN}" if url["rest"] else f"://{url['host']}", text)
        return _CREDENTIAL.sub(rf"\1{HIDDEN}", text).encode(errors="backslashreplace").decode()
