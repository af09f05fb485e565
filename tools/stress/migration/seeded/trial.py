"""The side of dynafs: imports a recorded volume, compares, removes MinIO's files, and compares again."""

import re
import shutil
from contextlib import ExitStack

import msgspec

from tools.stress.migration.seeded.commands import SKIP_VARIABLE
from tools.stress.migration.seeded.comparison import Comparison, Difference
from tools.stress.migration.seeded.files import backdate_last_writes, changes, files_in, removal_problems
from tools.stress.migration.seeded.questions import Answer, Question
from tools.stress.migration.seeded.recording import Recording, ask
from tools.stress.migration.seeded.report import Report, kind_of, parse_report
from tools.stress.migration.servers import Server, ServerEnded


class Outcome(msgspec.Struct):
    """How a seed has ended. It has passed if there is no problem. refusals: their kinds. See also `Preparation`."""

    problems: list[str] = []
    refusals: list[str] = []
    runs: dict[str, int] = {}
    caught_up: dict[str, int] = {}


class Failed(Exception):
    """A stage has found problems, so the later ones would tell nothing. The arguments are those problems."""


class Trial:
    """The last import of a recording, and the removal."""

    def __init__(self, recording: Recording) -> None:
        self._recording = recording
        self._preparation = recording.preparation
        self._dynafs = recording.preparation.dynafs
        self._pools = recording.record.pools
        # The server's command line does not name the drives of a store that is elsewhere.
        self._needs_command = not self._dynafs.is_in_place and self._preparation.pools != self._pools
        self._report = Report([], [])
        self._kinds: set[str] = set()
        #: by the stage after which they were given
        self._answers: dict[str, dict[Question, Answer]] = {}

    def run(self) -> Outcome:
        """Return the outcome. Afterwards, the folder `dynafs` has the logs, and the drives as dynafs has left them."""
        recording = self._recording
        preparation = self._preparation
        if not recording.plan.passes:
            shutil.rmtree(self._dynafs.work, ignore_errors=True)
            self._dynafs.work.mkdir()
        recording.hand_over()
        problems = []
        try:
            self._import_and_remove()
        except Failed as failure:
            problems = list(failure.args)
        except ServerEnded as ended:
            problems = [f"dynafs has exited with {ended.code}: {str(ended)[-1500:]}"]
        recording.volume.rename(self._dynafs.work / "volume")
        if doubted := {one.question for found in self._differences().values() for one in found}:
            recording.ask_again(doubted)
        different = [f"{when}: {one}" for when, found in self._differences().items() for one in found]
        problems = preparation.problems + different + problems
        return Outcome(problems, sorted(self._kinds), dict(+preparation.runs), dict(preparation.caught_up))

    def _differences(self) -> dict[str, list[Difference]]:
        """Return each difference under the stage that has first shown it."""
        comparison = Comparison(dict(self._recording.record.answers), self._report)
        found: dict[str, list[Difference]] = {}
        for when, answers in self._answers.items():
            earlier = [one for listed in found.values() for one in listed]
            found[when] = [one for one in comparison.differences(answers) if one not in earlier]
        return found

    def _import_and_remove(self) -> None:
        volume = self._recording.volume
        if self._needs_command:
            backdate_last_writes(volume)
        before = files_in(volume)
        with ExitStack() as stack:
            self._ask(self._import(stack), "after the import")
            _check(changes(before, files_in(volume), "the import"))
            self._remove()
        with self._dynafs.serving(self._pools) as server:
            self._ask(server, "after the removal")

    def _remove(self) -> None:
        volume = self._recording.volume
        backdate_last_writes(volume)
        before = files_in(volume)
        words = ("remove", "--data", str(self._dynafs.data(self._pools)), "--yes")
        command = self._dynafs.start(*words)
        is_refused = command.wait() == 1
        if is_refused:
            _check(changes(before, files_in(volume), "a refused removal"))
            if not self._report.refusals:
                kept_lines = re.findall(r"^kept: .+?: (.+)$", command.output, re.MULTILINE)
                self._kinds |= {f"the removal: {kind_of(one)}" for one in kept_lines or ["it has refused"]}
            command = self._dynafs.start(*words, "--keep-skipped")
        if code := command.wait():
            raise Failed(f"the removal has exited with {code}: {command.output[-1500:]}")
        _check(removal_problems(before, files_in(volume), command.output * is_refused, self._report.refusals))

    def _import(self, stack: ExitStack) -> Server:
        """Import, and serve the store. After a refusal, import the rest."""
        self._preparation.follow_pools(self._pools)
        self._dynafs.skips_refused = False
        try:
            server = self._import_once(stack)
        except ServerEnded as ended:
            if SKIP_VARIABLE not in str(ended):
                raise
            self._preparation.note_output(str(ended))
            self._dynafs.skips_refused = True
            server = self._import_once(stack)
        self._preparation.note_start(server.log.read_text())
        self._report = parse_report(self._dynafs.report())
        self._kinds |= {kind_of(one.text) for one in self._report.refusals}
        if bool(self._report.refusals) != self._dynafs.skips_refused:
            raise Failed(
                f"the report has {len(self._report.refusals)} refusals, which the first start has contradicted"
            )
        return server

    def _import_once(self, stack: ExitStack) -> Server:
        if self._needs_command:
            command = self._dynafs.start_import(self._pools)
            if code := command.wait():
                raise ServerEnded(code, command.output)
            self._preparation.note_output(command.output)
        return stack.enter_context(self._dynafs.serving(self._pools))

    def _ask(self, server: Server, when: str) -> None:
        record = self._recording.record
        self._answers[when] = ask(server.url, record.secrets, (question for question, _ in record.answers))


def _check(problems: list[str]) -> None:
    if problems:
        raise Failed(*problems)
