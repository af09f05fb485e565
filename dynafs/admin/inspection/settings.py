"""The settings that nodes run with."""

from collections.abc import Mapping

from dynafs.api.operating.inspection import Setting, SettingsInForce
from dynafs.cluster.membership import SelfStatus
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.reports import ask_reports, nodes_named, report_answer
from dynafs.config import Settings
from dynafs.config.origins import Origin, program_origins
from dynafs.config.redaction import Redactor, is_secret, values_of
from dynafs.core.wire.messages.inspection import ReadSettings
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.objects.catalog.buckets import Buckets


class SettingsSurvey:
    """Collects the settings of nodes, and reports those of this one."""

    def __init__(self, cluster: Cluster, settings: Settings, status: SelfStatus, buckets: Buckets) -> None:
        self._cluster = cluster
        self._settings = settings
        self._status = status
        self._buckets = buckets

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that ask for this node's settings."""
        dispatcher.register(ReadSettings, lambda *_: report_answer(self._own()))

    async def ask(self, name: str) -> SettingsInForce:
        """Return the settings of a node or machine, of all if the name is empty. Raises NotFound."""
        asked = await ask_reports(self._cluster, nodes_named(self._cluster, name), ReadSettings(), list[Setting])
        return SettingsInForce(asked.replies, asked.codes)

    def _own(self) -> list[Setting]:
        origins = self._status.setting_origins or program_origins(self._settings)
        found = {one.name: one for one in shown_settings(self._settings, origins)}
        has_joined = not self._settings.cluster.members
        for name, value in self._of_ring().items():
            if value != found[name].value or (has_joined and name.startswith("cluster.")):
                found[name] = Setting(name, value, "ring")
        return list(found.values())

    def _of_ring(self) -> dict[str, object]:
        """Return the settings that only found a cluster or join one. From then on, the ring decides."""
        view = self._cluster.view
        quorum = self._buckets.default
        return {
            "cluster.n": view.n,
            "cluster.r": quorum.r,
            "cluster.w": quorum.w,
            "cluster.partitions": view.partition_count,
            "node.zone": view.zones.get(self._cluster.me, self._settings.node.zone),
        }


def shown_settings(settings: Settings, origins: Mapping[str, Origin]) -> list[Setting]:
    """Return all settings without secrets."""
    redact = Redactor(settings)

    def shown(value: object) -> object:
        if isinstance(value, tuple | list):
            return list(map(shown, value))
        return redact(value) if isinstance(value, str) else value

    found = []
    for name, value in values_of(settings):
        source, detail = origins[name]
        found.append(Setting(name, None if is_secret(name) and value else shown(value), source, redact(detail)))
    return found
