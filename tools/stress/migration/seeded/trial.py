"""The side of dynafs: imports a recorded volume, compares, removes MinIO's files, and compares again."""

import os
import re
import shutil
import subprocess
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path

import msgspec

from tests.support.ports import free_port
from tools.stress.migration.seeded.comparison import Comparison, Difference
from tools.stress.migration.seeded.files import STORE, changes, files_in, removal_problems
from tools.stress.migration.seeded.plan import IN_PLACE_DRIVES_MAX
from tools.stress.migration.seeded.questions import Answer, Question
from tools.stress.migration.seeded.recording import Recording, ask
from tools.stress.migration.seeded.report import Report, kind_of, parse_report
from tools.stress.migration.servers import DYNAFS, ROOT, Server, ServerEnded, dynafs_on

SKIP_VARIABLE = "DYNAFS_MINIO_SKIP_REFUSED"
COMMAND_S_MAX = 600


class Outcome(msgspec.Struct):
    """How a seed has ended. It has passed if there is no problem. refusals: their kinds."""

    problems: list[str] = []
    refusals: list[str] = []


class Failed(Exception):
    """A stage has found problems, so the later ones would tell nothing. The arguments are those problems."""


class Trial:
    """One import of a recording. code: a folder with the package `dynafs`."""

    def __init__(self, recording: Recording, code: Path) -> None:
        self._recording = recording
        self._work = recording.folder / "dynafs"
        pools = recording.record.pools
        drives = [recording.volume / name for pool in pools for name in pool.drives]
        self._words = [pool.word(recording.volume) for pool in pools]
        self._is_in_place = recording.plan.is_in_place and len(drives) <= IN_PLACE_DRIVES_MAX
        self._data = drives[0] if self._is_in_place else self._work / "store"
        self._variables = {"PYTHONPATH": str(code), "PYTHONSAFEPATH": "1"}
        self._report = Report([], [])
        self._kinds: set[str] = set()
        #: by the stage after which they were given
        self._answers: dict[str, dict[Question, Answer]] = {}

    def run(self) -> Outcome:
        """Return the outcome. Afterwards, the folder `dynafs` has the logs, and the drives as dynafs has left them."""
        recording = self._recording
        shutil.rmtree(self._work, ignore_errors=True)
        self._work.mkdir()
        recording.restore()
        problems = []
        try:
            self._import_and_remove()
        except Failed as failure:
            problems = list(failure.args)
        except ServerEnded as ended:
            problems = [f"dynafs has exited with {ended.code}: {str(ended)[-1500:]}"]
        recording.volume.rename(self._work / "volume")
        if doubted := {one.question for found in self._differences().values() for one in found}:
            recording.ask_again(doubted)
        different = [f"{when}: {one}" for when, found in self._differences().items() for one in found]
        return Outcome(different + problems, sorted(self._kinds))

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
        before = files_in(volume)
        with ExitStack() as stack:
            self._ask(self._import(stack), "after the import")
            _check(changes(before, files_in(volume), "the import"))
            done = self._command("remove", "--data", str(self._data), "--yes")
            kept = ""
            if done.returncode == 1:
                _check(changes(before, files_in(volume), "a refused removal"))
                if not self._report.refusals:
                    kept_lines = re.findall(r"^kept: .+?: (.+)$", done.stdout, re.MULTILINE)
                    self._kinds |= {f"the removal: {kind_of(one)}" for one in kept_lines or ["it has refused"]}
                done = self._command("remove", "--data", str(self._data), "--yes", "--keep-skipped")
                kept = done.stdout
            if done.returncode:
                raise Failed(f"the removal has exited with {done.returncode}: {done.stdout[-1500:]}")
            _check(removal_problems(before, files_in(volume), kept, self._report.refusals))
        with self._serving() as server:
            self._ask(server, "after the removal")

    def _import(self, stack: ExitStack) -> Server:
        """Import, and serve the store. After a refusal, import the rest."""
        try:
            server = self._import_once(stack)
        except ServerEnded as ended:
            if SKIP_VARIABLE not in str(ended):
                raise
            self._variables[SKIP_VARIABLE] = "true"
            server = self._import_once(stack)
        report = (self._data / STORE if self._is_in_place else self._data) / "minio-import.txt"
        self._report = parse_report(report.read_text())
        self._kinds |= {kind_of(one.text) for one in self._report.refusals}
        if bool(self._report.refusals) != (SKIP_VARIABLE in self._variables):
            raise Failed(
                f"the report has {len(self._report.refusals)} refusals, which the first start has contradicted"
            )
        return server

    def _import_once(self, stack: ExitStack) -> Server:
        if not self._is_in_place:
            # It would take the first free ports, as does another import at that moment. That of S3 cannot be set.
            ports = {"NODE": free_port(also=[100]), "HTTP": free_port()}
            addresses = {f"DYNAFS_{name}_LISTEN": f"127.0.0.1:{port}" for name, port in ports.items()}
            done = self._command("import", *self._words, "--to", str(self._data), **addresses)
            if done.returncode:
                raise ServerEnded(done.returncode, done.stdout)
        return stack.enter_context(self._serving())

    def _serving(self) -> AbstractContextManager[Server]:
        words = self._words if self._is_in_place else [str(self._data)]
        return dynafs_on(self._work, *words, is_awaited=True, **self._variables)

    def _command(self, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = {"PATH": os.environ["PATH"], "HOME": str(self._work), "COLUMNS": "1000"}
        done = subprocess.run(
            [*DYNAFS, "minio", *words],
            env=environment | ROOT | self._variables | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=COMMAND_S_MAX,
            check=False,
        )
        with (self._work / "commands.log").open("a") as log:
            log.write(f"$ dynafs minio {' '.join(words)}\n{done.stdout}exit {done.returncode}\n")
        return done

    def _ask(self, server: Server, when: str) -> None:
        record = self._recording.record
        self._answers[when] = ask(server.url, record.secrets, (question for question, _ in record.answers))


def _check(problems: list[str]) -> None:
    if problems:
        raise Failed(*problems)
