"""Keeps the former import paths working: `dynafs.storage.store` is the very module `dynafs.local.storage.store`."""

import importlib
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType

#: {group: the packages that lay directly in `dynafs/`}
MOVED = {
    "core": ("ring", "causality", "files", "quorum", "wire", "access"),
    "local": ("ports", "threads", "observe", "storage", "certificates", "peers"),
    "cluster": ("timing", "membership", "jobs", "admission", "replica", "coordinator"),
    "objects": ("catalog", "events", "contents", "multipart", "gateway", "auditing", "listening"),
}
#: {(former package, present package): the modules and packages that have moved there, and kept their names}
_REGROUPED = {
    ("cli.minio", "core.access.minio"): "conditions statements translation",
    ("cli.minio", "from_minio"): "importing",
    ("cli.minio", "from_minio.users"): "archive keys roles",
    ("cli.nodes", "launch"): (
        "advice chosen_host enrollment errors habits idle_cores imported installed interpreter kept_login loop_watch "
        "machine managed memory origins own_ports provisioning seat serving shared_disks start_check supervised "
        "dev_certificate dev_s3 dev_settings"
    ),
    ("http", "http.pipeline"): "bucket_errors dialect exchange failures heartbeat overload request request_log",
    ("http", "http.headers"): "common_fields disposition fields forwarded upload_headers",
    ("http", "http.shared"): "acls bodies deletes download form listening streams tags",
    ("http", "http.native"): "endpoints own_writes request_keys",
    ("http.fast_path", "http.pipeline"): "ready",
}
#: {former name of a package or module: its present name}
ALIASES = {f"dynafs.{name}": f"dynafs.{group}.{name}" for group, names in MOVED.items() for name in names}
ALIASES |= {
    f"dynafs.{former}.{name}": f"dynafs.{present}.{name}"
    for (former, present), names in _REGROUPED.items()
    for name in names.split()
}
ALIASES |= {
    "dynafs.admin.notices.herald": "dynafs.admin.notices.notifier",
    "dynafs.cli.nodes.cures": "dynafs.launch.advice",
    "dynafs.http.fast_path.whole_files": "dynafs.http.shared.download",
    "dynafs.http.native.fast_path": "dynafs.http.native.router",
    "dynafs.http.s3.fast_path_reads": "dynafs.http.s3.fast_path",
    "dynafs.http.s3.fast_path_writes": "dynafs.http.fast_path.request",
    "dynafs.minio_volume": "dynafs.from_minio.volume",
    "dynafs.cli.nodes.launch": "dynafs.launch.options",
    "dynafs.member_finder": "dynafs.launch.member_finder",
    "dynafs.runtime": "dynafs.launch.runtime",
    "dynafs.mirror.s3.cures": "dynafs.mirror.s3.advice",
    "dynafs.services.ground": "dynafs.services.dependencies",
}


def present_name(name: str) -> str:
    """Return the name that a module has now, which may be the same."""
    if name in ALIASES:
        return ALIASES[name]
    package, _, last = name.rpartition(".")
    return f"{present_name(package)}.{last}" if package else name


class AliasImporter:
    """Finds and loads former names. It must be the first finder, or a submodule would be loaded a second time."""

    def find_spec(
        self, name: str, _path: Sequence[str] | None = None, _target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return the spec of a former name, None for any other."""
        present = present_name(name)
        if present == name or (found := find_spec(present)) is None:
            return None
        spec = ModuleSpec(name, self, origin=found.origin)  # type: ignore[arg-type]  # importlib.abc is slow to import
        spec.submodule_search_locations = found.submodule_search_locations
        return spec

    def create_module(self, _spec: ModuleSpec) -> None:
        """Let Python make a placeholder. It would overwrite the `__spec__` of the real module."""

    def exec_module(self, module: ModuleType) -> None:
        """Replace the placeholder, since an import returns whatever `sys.modules` has afterwards."""
        sys.modules[module.__name__] = importlib.import_module(present_name(module.__name__))


def former_package(name: str) -> ModuleType:
    """Return a package that was an attribute of `dynafs` once any module had imported it. Raises AttributeError."""
    if f"dynafs.{name}" not in ALIASES:
        raise AttributeError(f"module 'dynafs' has no attribute {name!r}")
    return importlib.import_module(f"dynafs.{name}")
