"""Settings: typed, immutable, and checked together. No other package reads TOML.

`sections` defines every setting with its range, `loading` reads a file, and `checks` validates the result. Unknown keys
are errors. All problems are reported at once, each with its field and the fix. `time_limits` has the limits that
follow from the timeouts.
"""

from typing import TYPE_CHECKING

from dynafs.lazy import lazy_exports

if TYPE_CHECKING:
    from dynafs.config.addresses import is_loopback, is_loopback_host, joined, network_of, split_address
    from dynafs.config.checks import SECRET_SIZE_BYTES_MIN, check_settings
    from dynafs.config.loading import load_settings
    from dynafs.config.sections import (
        AuditSettings,
        ClusterSettings,
        EncryptionSettings,
        HealingSettings,
        HttpSettings,
        LimitSettings,
        LogSettings,
        MemberSettings,
        NodeSettings,
        OutboundSettings,
        PeerSettings,
        S3Settings,
        Section,
        Settings,
        StorageSettings,
        TimeoutSettings,
        WebsiteSettings,
    )
else:
    __getattr__, __dir__ = lazy_exports(__name__, ".addresses", ".sections", ".checks", ".loading")

__all__ = [
    "SECRET_SIZE_BYTES_MIN",
    "AuditSettings",
    "ClusterSettings",
    "EncryptionSettings",
    "HealingSettings",
    "HttpSettings",
    "LimitSettings",
    "LogSettings",
    "MemberSettings",
    "NodeSettings",
    "OutboundSettings",
    "PeerSettings",
    "S3Settings",
    "Section",
    "Settings",
    "StorageSettings",
    "TimeoutSettings",
    "WebsiteSettings",
    "check_settings",
    "is_loopback",
    "is_loopback_host",
    "joined",
    "load_settings",
    "network_of",
    "split_address",
]
