"""The recent log events of nodes."""

import math
from operator import attrgetter

from dynafs.api.operating.inspection import EVENTS_MAX, LOG_LEVELS, LogEvent, LogReach, Logs
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.reports import ask_reports, nodes_named, report_answer
from dynafs.config import Settings
from dynafs.config.redaction import Redactor
from dynafs.core.wire.messages.inspection import ReadLog
from dynafs.core.wire.messages.operations import Report
from dynafs.local.observe.recent_log import RECENT_LOG, KeptEvent
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer


class LogSurvey:
    """Collects the log events of nodes, and reports those of this one."""

    def __init__(self, cluster: Cluster, settings: Settings, started_ms: int) -> None:
        self._cluster = cluster
        self._level = settings.log.level
        self._started_ms = started_ms
        self._redact = Redactor(settings)

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that ask for this node's events."""
        dispatcher.register(ReadLog, lambda _, request, _body: self._serve(request))

    async def ask(self, name: str, request: ReadLog) -> Logs:
        """Return the events of a node or machine, of all if the name is empty. Raises NotFound."""
        asked = await ask_reports(self._cluster, nodes_named(self._cluster, name), request, Logs)
        replies = asked.replies.values()
        events = sorted((event for one in replies for event in one.events), key=attrgetter("unix_ms"))
        omitted = max(len(events) - request.limit, 0)
        reach = {node: reach for one in replies for node, reach in one.reach.items()}
        return Logs(events[omitted:], omitted + sum(one.omitted for one in replies), reach, asked.codes)

    def _serve(self, request: ReadLog) -> Answer[Report]:
        levels: list[str] = [level for level in LOG_LEVELS if level in request.levels]
        until_ms = math.inf if request.until_ms is None else request.until_ms
        kept = (one for level in levels for one in RECENT_LOG.of_level(level))
        found = sorted((one for one in kept if request.since_ms <= one.unix_ms <= until_ms), key=attrgetter("unix_s"))
        omitted = max(len(found) - min(request.limit, EVENTS_MAX), 0)
        dropped_ms = {level: RECENT_LOG.dropped_ms[level] for level in levels if level in RECENT_LOG.dropped_ms}
        reach = {self._cluster.me: LogReach(self._started_ms, self._level, dropped_ms)}
        return report_answer(Logs(list(map(self._shown, found[omitted:])), omitted, reach, silent={}))

    def _shown(self, one: KeptEvent) -> LogEvent:
        me = self._cluster.me
        fields = {name: self._redact(text) for name, text in one.fields.items() if (name, text) != ("node", me)}
        return LogEvent(one.unix_ms, me, one.level, one.event, fields)
