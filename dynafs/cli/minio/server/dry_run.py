"""`dynafs minio import --dry-run`: it takes the steps of a start, by the same rules, and writes nothing."""

import os
import tempfile
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager

from dynafs.cli.minio.server.credentials import root_in
from dynafs.cli.minio.server.old_volume import OldVolume
from dynafs.cli.minio.server.serving import use_variables
from dynafs.cli.minio.server.translation import Translation
from dynafs.cli.minio.server.translator import START_REFUSED, translate_trial
from dynafs.cli.output import complain, message_of
from dynafs.cli.terminal import out
from dynafs.config.loading import draft_settings
from dynafs.errors import ConfigError, DynafsError
from dynafs.errors.counts import counted
from dynafs.from_minio.importing.changes import ChangeCheck
from dynafs.from_minio.importing.forecast import Forecast, changes_on_both_sides, forecast_of
from dynafs.from_minio.importing.refusals import (
    CHANGED_BY_CLIENTS,
    Divergence,
    check_carriable,
    check_discardable,
    check_refused,
    check_settings,
    losses_refusal,
)
from dynafs.from_minio.importing.report import ImportRefused, Report
from dynafs.from_minio.importing.room import Room, trash_off_refusal
from dynafs.from_minio.importing.source import IGNORE_VARIABLE, UNREADABLE, open_source, settings_digests
from dynafs.from_minio.importing.state import ImportState, read_state
from dynafs.from_minio.importing.survey import Survey, open_volume
from dynafs.http.connections.certificate import ServerCertificate
from dynafs.launch.imported.directories import GivenDirectories, as_started, check_nodes
from dynafs.launch.imported.missing_nodes import missing_nodes
from dynafs.launch.machine.copies import copies_to_found
from dynafs.launch.options import Launch
from dynafs.launch.start_check import check_start
from dynafs.local.observe.events import configure_logs
from dynafs.local.storage.directory import name_in
from dynafs.local.storage.mounts import check_first_mounts
from dynafs.migrations.first_import.retracing import first_survey

_LISTING = "the report above"


class DryRun:
    """Shows what the next start would do. It goes on after a refusal, as far as the next one does not depend on it."""

    def __init__(self, found: Translation, volume: OldVolume) -> None:
        """found: the root's credentials and the webhooks."""
        self._found = found
        self._root = root_in(found)
        self._volume = volume
        self._settings = draft_settings({})
        self._report = Report(out.say)
        self._refusals: list[tuple[str, list[str]]] = []

    def run(self) -> bool:
        """Return whether the start would serve. Raises OSError."""
        configure_logs("error", "auto")
        if not self._volume.is_new:
            tempfile.gettempdir()  # if there is none, that is no refusal of the start
        with self._collecting():
            self._check_variables()
        with self._collecting():
            if self._volume.is_new:
                self._import_anew()
            else:
                self._resume()
        out.say("a dry run reads no contents, so the import may still find damaged objects")
        for refusal in self._refusals:
            complain(*refusal)
        out.say("the start would be refused" if self._refusals else "once MinIO is stopped, the start would serve")
        return not self._refusals

    @contextmanager
    def _collecting(self) -> Iterator[None]:
        try:
            yield
        except ConfigError as error:
            self._refusals.append((START_REFUSED, list(error.problems)))
        except (DynafsError, OSError) as error:
            self._refusals.append((message_of(error), getattr(error, "details", [])))

    def _check_variables(self) -> None:
        """Check MinIO's variables, and then the settings that they become."""
        volume = self._volume
        found = translate_trial(volume.drives if volume.is_in_place else volume.stores, os.environ)
        for line in found.ignored:
            out.say(f"ignored: {line}")
        found.problems.raise_if_any()
        use_variables(found.variables)
        copies, per_disk = (
            int(text) if (text := found.own(name)).isdecimal() else 0
            for name in ("DYNAFS_COPIES", "DYNAFS_NODES_PER_DISK")
        )
        launch = Launch(data=volume.stores[0], copies=copies)
        self._settings = launch.given()
        if volume.is_new:  # no node would accept a directory in MinIO's drive before the import has begun
            copies_to_found(launch, self._settings, volume.disk_count)
            ServerCertificate.of(launch.settings().http)
        elif problems := check_start(launch, volume.stores, per_disk or 1, with_peers=False).problems:
            raise ConfigError(problems)

    def _import_anew(self) -> None:
        for store in self._volume.stores:
            check_first_mounts(store)
        survey = Survey(open_volume(self._volume.drives), self._root, self._report)
        deque(survey.findings(), 0)
        self._show_totals(survey)
        with self._collecting():
            self._report.check(_LISTING)
        self._check_room(self._volume.room(self._found), survey.size_bytes, survey.version_count)

    def _resume(self) -> None:
        given = GivenDirectories(self._volume.stores)
        state = read_state(given.imported)
        assert state is not None
        check_nodes(given, state)
        state = as_started(given, self._volume.with_drives(state))
        if state.phase == "complete":
            out.say("the store has served, and MinIO has not used the volume since")
        elif state.has_served:
            self._return_to(given, state)
        elif state.is_discarding:
            self._import_anew()
        else:
            self._catch_up(given, state)

    def _catch_up(self, given: GivenDirectories, state: ImportState) -> None:
        stores = given.imported
        try:
            volume = open_source(stores, state)
        except ImportRefused:
            is_agreed = state.is_ready and os.environ.get(IGNORE_VARIABLE) == UNREADABLE
            if not (is_agreed or state.can_do_without_volume):
                raise
            with forecast_of(stores, state) as forecast:
                forecast.compare_store()
            if forecast.differing.count and not is_agreed:
                raise losses_refusal(state, forecast.differing.lines("Objects")) from None
            out.say("the start serves what was imported, and does not read the volume")
            return
        survey = Survey(volume, self._root, self._report)
        with forecast_of(stores, state) as forecast:
            forecast.compare_store()
            room = self._make_pass(state, survey, forecast)
            if forecast.locked.count:
                (reason,) = forecast.locked.lines("MinIO has changed versions under a compliance lock")
                check_discardable(stores, state, self._settings.storage.index_dir, reason)
                out.say(f"the import begins afresh, since {reason}")
                self._check_room(room, survey.size_bytes, survey.version_count)
                return
            # The start first frees its garbage, and the trash of earlier runs.
            freed_bytes = max(forecast.records.segments_size_bytes // room.copies - forecast.stored_bytes, 0)
            self._check_room(room, forecast.size_bytes, forecast.version_count, freed_bytes)
            if forecast.losing_bytes:
                if not self._settings.healing.trash_keep_s:
                    raise trash_off_refusal(forecast.losing.first[0])
                added_bytes = forecast.size_bytes - freed_bytes
                room.check_trash(forecast.losing_bytes, self._settings.storage.soft_mark, added_bytes)

    def _return_to(self, given: GivenDirectories, state: ImportState) -> None:
        stores = given.in_order(state)
        try:
            check = ChangeCheck(stores, state, self._root, first_survey)
            deque(check.findings(), 0)
            divergence = Divergence(check.changes)
        except ImportRefused as error:
            divergence = Divergence.unknown(error)
        if divergence.is_accepted(state):
            out.say("the store has served, and takes nothing over from MinIO")
            return
        try:
            check_carriable(stores, state, name_in(stores[0]) or "", missing_nodes(stores))
            with forecast_of(stores, state) as forecast:
                forecast.compare_store()
                if not state.is_untouched:
                    _check_untouched(forecast)
                survey = Survey(open_source(stores, state), self._root, self._report)
                room = self._make_pass(state, survey, forecast)
                self._check_room(room, forecast.size_bytes, forecast.version_count)
        except ImportRefused as cause:
            refusal = divergence.refusal(cause, state)
            raise ImportRefused(refusal.message, [*changes_on_both_sides(stores, state), *refusal.details]) from None

    def _make_pass(self, state: ImportState, survey: Survey, forecast: Forecast) -> Room:
        """Return the room of the store."""
        if state.has_served:  # for any other store, the check after the walk has more to name
            check_settings(state, survey, self._report, settings_digests(survey.volume), _LISTING)
        forecast.walk(survey, self._report)
        self._show_totals(survey)
        for line in forecast.lines():
            out.say(line)
        with self._collecting():
            check_refused(state, survey, self._report, forecast.inventory.pending_count, _LISTING)
        room = self._volume.room(self._found)
        return room._replace(copies=forecast.records.copies or room.copies)

    def _show_totals(self, survey: Survey) -> None:
        for line in survey.accounts.lines():
            out.say(line)
        out.say(f"the volume has {survey.summary}")

    def _check_room(self, room: Room, size_bytes: int, version_count: int, freed_bytes: int = 0) -> None:
        if (disks := self._volume.disk_count) < len(room.stores):
            reason = "because they share a device or a file system; each replica needs a disk of its own"
            out.say(f"the {len(room.stores)} drives count as {counted(disks, 'disk')}, {reason}")
        out.say(room.describe(size_bytes, version_count))
        room.check(size_bytes - min(freed_bytes, size_bytes), version_count)
        if room._replace(spared=self._volume.drives).missing_bytes(size_bytes - freed_bytes, version_count):
            out.say("beside a running MinIO, `dynafs minio import` would stop to leave space for it")


def _check_untouched(forecast: Forecast) -> None:
    """The nodes compare the values of the settings. Without them, only the times of their writes are known."""
    if forecast.differing.count or forecast.records.machine_count > 1:
        raise ImportRefused(CHANGED_BY_CLIENTS)
    if forecast.rewritten.count:
        raise ImportRefused(CHANGED_BY_CLIENTS, ["If they have only set what was there already, the start goes on."])
