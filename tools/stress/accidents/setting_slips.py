"""Slips with settings, variables and options that name a path, an identity or a key."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from dynafs.config.paths import PATHS
from dynafs.config.sections import SECRET_FIELDS, Settings, fields_of
from tools.stress.accidents.layouts import DATA, SITE, SSD, WRONG_SECRET, Host, variable_of
from tools.stress.accidents.preparation import Store
from tools.stress.accidents.slip import Slip

#: {SECTION.FIELD: its type}
SETTINGS = {f"{part.name}.{one.name}": one.type for part in fields_of(Settings) for one in fields_of(part.type)}
PATH_SETTINGS = tuple(f"{section}.{name}" for section, name in PATHS)
KEY_SETTINGS = tuple(name for name in SETTINGS if name.partition(".")[2] in SECRET_FIELDS)
IDENTITY_SETTINGS = ("node.name", "node.zone", "node.machine", "node.disk", "cluster.id", "cluster.members")
#: The other settings that take text, mostly network addresses. Nothing stored depends on them.
OTHER_SETTINGS = (
    "node.listen", "node.advertise", "cluster.seeds", "http.listen", "http.shared_listen", "http.advertise",
    "http.tls_names", "http.allowed_hosts", "http.trusted_proxies", "s3.listen", "s3.shared_listen", "s3.domains",
    "s3.allowed_origins", "s3.public_url", "outbound.proxy", "outbound.no_proxy", "website.listen", "website.domains",
    "website.public_url", "audit.read_buckets", "s3.region",
)  # fmt: skip
#: {setting or option: the role of the disks that it names}
DISK_ROLES = {"node.data_dir": DATA, "--data": DATA, "storage.index_dir": SSD}


def setting_slips(store: Store) -> Iterator[Slip]:
    for name in (*PATH_SETTINGS, *IDENTITY_SETTINGS, *KEY_SETTINGS):
        yield from (SettingSlip(store, name, kind) for kind in ("wrong", "unset", "swapped"))
    for name in store.layout.hosts()[0].variables:
        yield from (VariableSlip(store, name, kind) for kind in ("wrong", "unset", "empty", "in-file"))
    yield from (DataOptionSlip(store, "--data", kind) for kind in ("wrong", "unset"))
    yield ConfigOptionSlip(store, "--config", "unset")


class HostSlip(Slip):
    """A slip in how hosts are started."""

    @property
    def place_count(self) -> int:
        return self.store.layout.host_count

    def has_effect(self, places: Sequence[int]) -> bool:
        hosts = self.store.layout.hosts()
        for place in places:
            self._change(hosts[place], place)
        return hosts != self.store.layout.hosts()

    def hidden_disks(self, places: Sequence[int]) -> set[str]:
        if self.kind != "wrong" or self.target not in DISK_ROLES:
            return set()
        names = self.store.layout.disks(DISK_ROLES[self.target])
        return {name for number, name in enumerate(names) if number % self.place_count in places}

    @contextmanager
    def made(self, hosts: list[Host], places: Sequence[int]) -> Iterator[None]:
        for place in places:
            self._change(hosts[place], place)
            hosts[place].write_file()
        yield
        for host in self.store.layout.hosts():
            host.write_file()

    def _change(self, host: Host, place: int, /) -> None:
        raise NotImplementedError


class SettingSlip(HostSlip):
    """A setting has a wrong value, none, or that of the next host."""

    def _change(self, host: Host, place: int) -> None:
        if self.kind == "wrong":
            # Two sources of one secret would only be refused as such.
            secret = self.target.removesuffix("_file")
            host.settings.pop(f"{secret}_file", None)
            host.variables.pop(variable_of(secret), None)
            host.settings[self.target] = self._wrong_value(host)
        elif self.kind == "unset":
            host.settings.pop(self.target, None)
        elif self.target in host.settings:
            host.settings[self.target] = self.store.layout.hosts()[self.neighbour_of(place)].settings[self.target]

    def _wrong_value(self, host: Host) -> object:
        if self.target in PATH_SETTINGS:
            return str(SITE / f"typo-{host.name}")
        if self.target in KEY_SETTINGS:
            return WRONG_SECRET
        if isinstance(members := host.settings.get(self.target), list):
            return [one if one["node"] == host.name else one | {"node": f"typo-{one['node']}"} for one in members]
        return "typo"


class VariableSlip(HostSlip):
    """A variable with a credential. "in-file" gives the right value through NAME_FILE instead."""

    @contextmanager
    def made(self, hosts: list[Host], places: Sequence[int]) -> Iterator[None]:
        (SITE / self.target).write_text(hosts[0].variables[self.target])
        with super().made(hosts, places):
            yield

    def _change(self, host: Host, _place: int) -> None:
        replacements = {
            "wrong": {self.target: WRONG_SECRET},
            "unset": {},
            "empty": {self.target: ""},
            "in-file": {f"{self.target}_FILE": str(SITE / self.target)},
        }
        del host.variables[self.target]
        host.variables |= replacements[self.kind]


class DataOptionSlip(HostSlip):
    def _change(self, host: Host, _place: int) -> None:
        host.data = [Path(f"{path}-typo") for path in host.data] if self.kind == "wrong" else []


class ConfigOptionSlip(HostSlip):
    def _change(self, host: Host, _place: int) -> None:
        if host.has_file:
            host.has_file = False
            # Real hosts would each have the default ports to themselves.
            host.settings = {name: value for name, value in host.settings.items() if name.endswith(".listen")}
