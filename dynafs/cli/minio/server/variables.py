"""MinIO's file of variables, and the variables that have no translation."""

import re
from pathlib import Path

from dynafs.cli.minio.server.translation import Translation
from dynafs.config.obstacles import reason_of
from dynafs.config.user_files import read_text

_ENCRYPTION = "dynafs has no KMS; it encrypts with a master key: `dynafs encryption on` (operating/encryption.md)"
_LOGIN = "use access keys (`dynafs key create`), or OpenID Connect (`dynafs oidc set`)"
#: {pattern of a whole name after MINIO_: our equivalent}. Without these, data or access would be less protected.
REFUSED = {
    "(KMS|SSE)_.*": _ENCRYPTION,
    "IDENTITY_OPENID_.*": "set single sign-on up with `dynafs oidc set` (operating/single-sign-on.md)",
    "IDENTITY_.*": f"dynafs has no LDAP, client certificates or identity plugins; {_LOGIN}",
    "(POLICY|IAM)_.*": "dynafs asks no other service; use `dynafs key policy set` and `dynafs policy`",
    "ETCD_.*": "dynafs keeps keys and buckets itself; import users with `dynafs key import-minio`",
    "WORM": "protect objects with `dynafs object-lock`",
    "STORAGE_CLASS_.*": "set DYNAFS_COPIES for replicas, or run `dynafs ring stage code 4+2` for parity",
    "CERT_PASSWD": "give the node a private key without a password",
    "CONFIG": "dynafs does not read this file; use the command line and variables",
}
#: Likewise, for those that can be ignored.
IGNORED = {
    "BROWSER_REDIRECT_URL": "the console finds its address by itself, also below a path",
    "NOTIFY_.*": "events go only to webhooks; use MINIO_NOTIFY_WEBHOOK_* or `dynafs target set`",
    "AUDIT_.*": "each node keeps an audit log; see `dynafs audit`",
    "LOGGER_.*": "the log goes to standard error",
    "PROMETHEUS_.*": "scrape /metrics on the console's port (operating/monitoring.md)",
    "COMPRESS.*": "data is compressed by default",
    "UPDATE": "dynafs never looks for updates",
    ".*": "dynafs has no equivalent, or the name is misspelled",
}
#: {prefix of a provider's variables: what follows it in those that turn one on}
_PROVIDERS = {"MINIO_IDENTITY_OPENID_": "CONFIG_URL|JWKS_URL", "MINIO_IDENTITY_LDAP_": "SERVER_ADDR"}
OFF = ("off", "false", "no", "0", "disabled")
_ON = re.compile(r"""["']?(on|t|true|yes|1|enabled?)["']?\s*(#.*)?""", re.IGNORECASE)
#: Kubernetes defines these for each service whose name begins with minio.
_OF_SERVICES = re.compile(r".*_(SERVICE_(HOST|PORT.*)|PORT|PORT_[0-9]+_(TCP|UDP).*)")
_ASSIGNMENT = re.compile(r"""(?:export\s+)?(\w+)\s*=\s*(?:"(.*)"|'(.*)'|(.*))""")


def read_variable_file(found: Translation) -> None:
    """Add the variables in MINIO_CONFIG_ENV_FILE, which override those of the environment."""
    source = "MINIO_CONFIG_ENV_FILE"
    if not (file := found.take(source)):
        return
    try:
        lines = read_text(Path(file)).splitlines()
    except FileNotFoundError:
        found.ignore(source, f"{file} does not exist")
        found.lacks_file = True
        return
    except OSError as error:
        found.problems.add(source, f"{file} cannot be read: {reason_of(error)}")
        return
    for number, line in enumerate(map(str.strip, lines), 1):
        if assignment := _ASSIGNMENT.fullmatch(line):
            name, *values = assignment.groups("")
            found.take(name)
            if not name.startswith("MINIO_"):
                found.ignore(f"{name} in {file}", "only MinIO's variables are read from this file")
            elif value := "".join(values):
                found.left[name] = value
                if re.search(r"\s#", values[-1]):
                    found.translated.append(f"{name} in {file} -> the rest of its line; # starts no comment there")
        elif line and not line.startswith("#"):
            found.problems.add(source, f"line {number} of {file} is not NAME=VALUE")


def is_turned_off(found: Translation, name: str) -> bool:
    """Take a switch that is on by default. An unknown value is refused, since it was probably meant as off."""
    value = found.take(name).lower() or "on"
    if value not in OFF and not _ON.fullmatch(value):
        found.problems.add(name, "use on or off, with nothing after it")
    return value in OFF


def judge_the_rest(found: Translation) -> None:
    """Refuse or list each variable that nothing has taken. Their values may be secrets, and are never shown."""
    if is_turned_off(found, "MINIO_API_ROOT_ACCESS"):
        advice = "start with `dynafs serve`, and revoke the first key with `dynafs key revoke`"
        found.problems.add("MINIO_API_ROOT_ACCESS", f"cannot be ignored safely; {advice}")
    _ignore_idle_providers(found)
    for name, value in sorted(found.left.items()):
        if _OF_SERVICES.fullmatch(name):
            continue
        if (advice := _first_match(REFUSED, name)) and value.lower() not in (*OFF, "ec:0"):
            found.problems.add(name, f"cannot be ignored safely; {advice}")
        else:
            found.ignore(name, "it protects nothing with this value" if advice else _first_match(IGNORED, name))


def _ignore_idle_providers(found: Translation) -> None:
    """A provider is on if it has an address, unless the switch with the same suffix turns it off."""
    for prefix, addresses in _PROVIDERS.items():
        suffixes = [one[2] for name in found.left if (one := re.fullmatch(f"{prefix}({addresses})(.*)", name))]
        if all(found.left.get(f"{prefix}ENABLE{suffix}", "on").lower() in OFF for suffix in suffixes):
            for name in sorted(name for name in found.left if name.startswith(prefix)):
                found.take(name)
                found.ignore(name, "its provider is not turned on")


def _first_match(table: dict[str, str], name: str) -> str:
    return next((text for pattern, text in table.items() if re.fullmatch(f"MINIO_({pattern})", name, re.DOTALL)), "")
