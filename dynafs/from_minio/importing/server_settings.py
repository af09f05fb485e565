"""Judges MinIO's config.json: each value that is not its default is carried, noted or refused."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from dynafs.api.notifications import TargetSpec
from dynafs.config.checks import is_origin
from dynafs.core.access.minio.webhooks import webhook_target
from dynafs.core.access.targets import TARGETS_MAX, Target
from dynafs.errors import RequestInvalid
from dynafs.from_minio.importing.report import Report

_ORIGINS = "cors_allow_origin"
#: Today, and before October 2019.
_WEBHOOKS = (("notify_webhook",), ("notify", "webhook"))
_OFF = ("", "off", "false", "no", "0", "disabled", "0s")
#: {subsystem: the keys that turn it on}. With these, another service decides who may do what. The last three are
#: names of before October 2019.
_EXTERNAL = {
    "identity_openid": ("config_url", "jwks_url"),
    "identity_ldap": ("server_addr",),
    "identity_plugin": ("url",),
    "identity_tls": ("enable",),
    "policy_plugin": ("url",),
    "policy_opa": ("url",),
    "etcd": ("endpoints",),
    "openid": ("url",),
    "policy": ("url",),
    "ldapserverconfig": ("serverAddr",),
}
#: The subsystems that describe other services. Their switches and numbers are off by default.
_SERVICES = re.compile("|".join(["(notify|audit|logger|lambda|kms)(_.*)?", *_EXTERNAL]))
#: {pattern of a subsystem: what dynafs does in its place}
_NOTED = {
    "notify(_.*)?": "events go only to webhooks; define one with `dynafs target set`",
    "audit_.*": "each node keeps an audit log; see `dynafs audit`",
    "kms(_.*)?": "dynafs has no KMS; it encrypts with a master key: `dynafs encryption on`",
    "site|region": "requests may name any region; MINIO_SITE_REGION sets the one that buckets report",
    "storage_?class": "set DYNAFS_COPIES for replicas, or run `dynafs ring stage code 4+2` for parity",
    "credentials?": "set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD to the pair that clients use",
    f"{_SERVICES.pattern}|api|batch|browser|cache|callhome|compress(ion)?|crawler|domain|drive|heal|ilm|scanner|subnet"
    "|version|worm": "dynafs has its own settings (reference/settings.md)",
}
#: The other defaults that are not empty, in all subsystems.
_DEFAULTS = """
requests_max=0 requests_deadline=10s cluster_deadline=10s remote_transport_deadline=2h list_quorum=strict odirect=on
replication_priority=auto replication_max_workers=500 replication_max_lrg_workers=10 transition_workers=100
stale_uploads_cleanup_interval=6h stale_uploads_expiry=24h delete_cleanup_interval=5m gzip_objects=off root_access=on
sync_events=off object_max_versions=9223372036854775807 sasl_mechanism=plain queue_size=100000 batch_size=1
retry_interval=3s http_timeout=5s replication_workers_wait=0ms keyrotation_workers_wait=0ms expiration_workers_wait=0ms
hsts_seconds=0 hsts_include_subdomains=off hsts_preload=off referrer_policy=strict-origin-when-cross-origin enable=off
frequency=24h allow_encryption=off extensions=.txt,.log,.csv,.json,.tar,.xml,.bin max_timeout=30s coredns_path=/skydns
mime_types=text/*,application/json,application/xml,binary/octet-stream claim_name=policy expiration_workers=100
format=namespace max_open_connections=2 speed=default alert_excess_versions=100 alert_excess_folders=50000 expiry=90
quota=80 after=0 watermark_low=70 watermark_high=80 range=on maxuse=80 worm=off browser=on
bitrotscan=off max_sleep=250ms max_io=100 rrs=EC:1 optimize=availability
csp_policy=default-src'self''unsafe-eval''unsafe-inline';script-src'self'https://unpkg.com;connect-src'self'https://unpkg.com;
""".split()  # noqa: SIM905


def origins_in(config: dict[str, Any]) -> list[str] | None:
    """Return the origins of the pages that may use S3, None for all. MinIO trims no spaces, and heeds the case."""
    text = next((value for path, value in _leaves(config.get("api")) if path[-1:] == (_ORIGINS,)), "")
    origins = sorted(set(text.split(",")) - {""})
    return None if not text or "*" in origins else origins


def report_settings(config: dict[str, Any], root: tuple[str, str], report: Report) -> None:
    """Report all settings. Their values may be secrets, and are never shown."""
    if (origins := origins_in(config)) is not None:
        carried = ", ".join(filter(is_origin, origins)) or "no origin"
        advice = "MINIO_API_CORS_ALLOW_ORIGIN and s3.allowed_origins override this"
        report.note(f"MinIO's setting api {_ORIGINS}", f"is carried: pages of {carried} may use S3; {advice}")
        for origin in (one for one in origins if not is_origin(one)):
            report.note(f"MinIO's setting api {_ORIGINS}", f"{origin!r} is not SCHEME://HOST, and is left out")
    for (subsystem, *target), values in _sections(config).items():
        if (subsystem, *target[:-1]) in _WEBHOOKS:
            continue
        subject = " ".join(["MinIO's setting", subsystem, *(one for one in target if one != "_")])
        if refusal := _refusal(subsystem, {key: value.lower() for key, value in values.items()}):
            report.refuse(subject + refusal[0], refusal[1])
            continue
        advice = next((text for pattern, text in _NOTED.items() if re.fullmatch(pattern, subsystem)), "")
        if not advice:
            report.note(subject, "dynafs does not know it, and does not carry it; check whether it limits access")
        elif (keys := _changed(subsystem, target, values)) and not (all(root) and set(root) <= set(values.values())):
            report.note(subject, f"is not carried ({', '.join(keys)}); {advice}")


def targets_of(config: dict[str, Any], declared: Mapping[str, Target | None], report: Report) -> dict[str, TargetSpec]:
    """Return the webhooks that are on. declared: those of the variables, which override the stored ones."""
    found = dict(declared)
    for (*kind, name), values in _sections(config).items():
        if tuple(kind) in _WEBHOOKS and name not in declared and values.get("endpoint"):
            try:
                found[name] = webhook_target(name, values)
            except RequestInvalid as error:
                report.note(f"webhook {name}", f"is not carried: {error.message}")
    targets = list(filter(None, found.values()))
    for target in targets[TARGETS_MAX:]:
        report.note(f"webhook {target.name}", f"is not carried: a cluster has at most {TARGETS_MAX}")
    return {one.name: TargetSpec(url=one.url, secret=one.secret) for one in targets[:TARGETS_MAX]}


def _sections(config: dict[str, Any]) -> dict[tuple[str, ...], dict[str, str]]:
    """Return the values by subsystem and target."""
    found: dict[tuple[str, ...], dict[str, str]] = {}
    for path, value in _leaves(config):
        found.setdefault(path[:-1] or path, {})[path[-1]] = value
    return found


def _refusal(subsystem: str, values: dict[str, str]) -> tuple[str, str] | None:
    """Return the end of the subject and the reason, if dynafs would protect less without these values."""
    is_set = any(values.get(key, "") not in _OFF for key in _EXTERNAL.get(subsystem, ()))
    if is_set and (values.get("enable") or "on") not in _OFF:
        return "", "dynafs uses its own keys, and `dynafs oidc set`"
    if subsystem == "api" and (values.get("root_access") or "on") in _OFF:
        return " root_access=off", "start with `dynafs serve`, and revoke the first key with `dynafs key revoke`"
    if subsystem == "worm" and any(value not in _OFF for value in values.values()):
        return "", "protect objects with `dynafs object-lock`"
    return None


def _changed(subsystem: str, target: list[str], values: dict[str, str]) -> list[str]:
    """Return the keys that differ from their defaults."""
    # The form of before October 2019 has a version, a console, and examples that are turned off.
    if subsystem == "version" or target == ["console"] or "False" in (values.get("enable"), values.get("enabled")):
        return []
    unset = _OFF if _SERVICES.fullmatch(subsystem) else ("",)
    return [
        key
        for key, value in values.items()
        if value.lower() not in unset and f"{key}={value.replace(' ', '')}" not in _DEFAULTS and key != _ORIGINS
    ]


def _leaves(node: object) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield (path, value) for today's lists of keys and values, and for the nested objects of before October 2019."""
    pending: list[tuple[tuple[str, ...], object]] = [((), node)]
    while pending:
        path, node = pending.pop()
        if isinstance(node, dict) and node.keys() >= {"key", "value"}:
            yield (*path, str(node["key"])), str(node["value"] or "")
        elif isinstance(node, dict):
            pending += [((*path, name), one) for name, one in reversed(node.items())]
        elif isinstance(node, list):
            pending += [(path, one) for one in reversed(node)]
        elif node is not None:
            yield path, str(node)
