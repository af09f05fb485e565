"""Fills volumes with the real MinIO, records its answers, and compares those of dynafs on the same drives."""

import shutil
import sys
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

from dynafs.config.imported_store import STORE_FOLDER
from dynafs.from_minio.importing.report import REPORT_FILE
from tools.bench.programs import conda_program
from tools.stress.clients.installation import SYSTEM_PATH, install_from_conda
from tools.stress.clients.shell import Shell
from tools.stress.migration import source
from tools.stress.migration.answers import Answers, answers_of, differences
from tools.stress.migration.comparison import compare_conditions, compare_permissions
from tools.stress.migration.old_formats import CONTAINERS, rewrite_containers
from tools.stress.migration.samples import COMPRESSION, fill_samples
from tools.stress.migration.servers import dynafs_on, files_of_minio, minio_on
from tools.stress.progress import print_step

OLDEST = "minio-server=2023.08.23.10.07.06"
_NO_DATE = datetime(1, 1, 1, tzinfo=UTC)


def _unharmed(_program: str, _work: Path, _drives: Sequence[str]) -> None:
    """Leave a volume as MinIO has written it."""


class Case(NamedTuple):
    """A volume. drives: the words of the command line, relative to the volume's folder.

    before_answers, after_answers: change the volume before and after MinIO's answers are recorded.
    """

    drives: Sequence[str]
    variables: Mapping[str, str] = {}
    before_answers: Callable[[str, Path, Sequence[str]], None] = _unharmed
    after_answers: Callable[[str, Path, Sequence[str]], None] = _unharmed


def _rewrite_in(minor: int) -> Callable[[str, Path, Sequence[str]], None]:
    def rewrite(_program: str, work: Path, _drives: Sequence[str]) -> None:
        assert all(rewrite_containers(drive, minor) for drive in (work / "volume").iterdir())

    return rewrite


def lose_drive(_program: str, work: Path, _drives: Sequence[str]) -> None:
    """Replace a drive by an empty one."""
    shutil.rmtree(work / "volume/d2")
    (work / "volume/d2").mkdir()


def damage_drive(_program: str, work: Path, _drives: Sequence[str]) -> None:
    """Flip a bit in every file of a drive, except for the one that says which drive it is."""
    for path in (work / "volume/d1").rglob("*"):
        if path.is_file() and path.name != "format.json" and (data := bytearray(path.read_bytes())):
            data[len(data) * 3 // 4] ^= 4
            path.write_bytes(data)


def change_samples(s3: Any) -> None:
    """Delete, overwrite and tag some samples."""
    s3.delete_bucket(Bucket="index")
    s3.delete_object(Bucket="plain", Key="sizes/5000.bin")
    s3.put_object(Bucket="plain", Key="sizes/200000.bin", Body=b"replaced")
    s3.put_object_tagging(Bucket="plain", Key="described", Tagging={"TagSet": [{"Key": "new", "Value": "yes"}]})
    s3.put_object_legal_hold(Bucket="locked", Key="free", LegalHold={"Status": "ON"})
    s3.delete_bucket_policy(Bucket="plain")


def _keep_drive_and_change(program: str, work: Path, drives: Sequence[str]) -> None:
    shutil.copytree(work / "volume/d1", work / "stale")
    with minio_on(program, work, *drives) as minio:
        change_samples(minio.s3)


def _put_stale_drive_back(_program: str, work: Path, _drives: Sequence[str]) -> None:
    shutil.rmtree(work / "volume/d1")
    (work / "stale").rename(work / "volume/d1")


_FOUR = ["d{1...4}"]
CASES = {
    "one drive": Case(["d1"]),
    "compressed": Case(["d1"], COMPRESSION),
    **{f"container {minor}": Case(["d1"], before_answers=_rewrite_in(minor)) for minor in CONTAINERS},
    "two drives": Case(["d{1...2}"]),
    "four drives, compressed": Case(_FOUR, COMPRESSION),
    "two sets": Case(["d{1...6}"], {"MINIO_ERASURE_SET_DRIVE_COUNT": "3"}),
    "two pools": Case(["d{1...2}", "e{1...2}"]),
    "a missing drive": Case(_FOUR, after_answers=lose_drive),
    "a damaged drive": Case(_FOUR, after_answers=damage_drive),
    "a stale drive": Case(_FOUR, before_answers=_keep_drive_and_change, after_answers=_put_stale_drive_back),
}


def filled(program: str, work: Path, case: Case) -> tuple[list[str], Answers]:
    """Write a volume into work/volume; return the words for its drives, and MinIO's answers."""
    drives = [f"{work}/volume/{word}" for word in case.drives]
    with minio_on(program, work, *drives, **case.variables) as minio:
        fill_samples(minio.s3)
    case.before_answers(program, work, drives)
    with minio_on(program, work, *drives, **case.variables) as minio:
        answers = answers_of(minio.s3)
    case.after_answers(program, work, drives)
    return drives, answers


def problems_with(program: str, work: Path, case: Case) -> list[str]:
    """Swap MinIO for dynafs, back, and again; return what differs."""
    drives, expected = filled(program, work, case)
    before = files_of_minio(work / "volume")
    with dynafs_on(work, *drives) as dynafs:
        problems = differences(expected, _as_shown(answers_of(dynafs.s3), expected))
    before = {path: facts for path, facts in before.items() if not Path(path, STORE_FOLDER).exists()}  # an empty drive
    if files_of_minio(work / "volume") != before:
        problems.append("MinIO's files have changed")
    with minio_on(program, work, *drives, **case.variables) as minio:
        # With a drive that is not intact, MinIO's own answers depend on how far it has healed that.
        if case.after_answers is _unharmed:
            problems += [f"MinIO, again: {one}" for one in differences(expected, answers_of(minio.s3))]
    with dynafs_on(work, *drives) as dynafs:
        found = _as_shown(answers_of(dynafs.s3), expected)
    return problems + [f"after MinIO's start: {one}" for one in differences(expected, found)]


def _as_shown(ours: Answers, minios: Answers) -> Answers:
    """Return our answers, adjusted where MinIO's have gaps."""
    # MinIO sometimes lists the deleted bucket again, without a date. We always show one.
    if "index created" in ours and minios.get("index created") == _NO_DATE:
        ours["index created"] = _NO_DATE
    # The oldest MinIO stores the checksum of a multipart upload, but does not show it.
    name, field = "plain/parts/sums.bin", "ChecksumSHA256"
    for way in ("by id", "by key"):
        if field not in minios[name][0][way]:
            del ours[name][0][way][field]
    return ours


def _permission_failures(program: str, work: Path) -> int:
    """Run both stores at once, MinIO on a copy of the volume, and send them the requests of the move."""
    path = f"{Path(conda_program('mc', 'minio-client')).parent}:{SYSTEM_PATH}"
    with minio_on(program, work, f"{work}/ours") as minio:
        source.configure(Shell("volume", work, {"PATH": path, "HOME": str(work)}), minio.url)
        source.fill(minio.s3)
    shutil.copytree(work / "ours", work / "theirs")
    with minio_on(program, work, f"{work}/theirs") as minio, dynafs_on(work, f"{work}/ours") as dynafs:
        report = (work / "ours" / STORE_FOLDER / REPORT_FILE).read_text()
        return compare_permissions(minio.s3, dynafs.s3, None) + compare_conditions(minio.s3, dynafs.s3, None, report)


def oldest_minio() -> str:
    """Return conda-forge's oldest MinIO, which is installed if it is missing."""
    program = Path(sys.prefix, "oldest-minio/bin/minio")
    if not program.exists():
        install_from_conda(program.parents[1], OLDEST)
    return str(program)


def check_volumes(work: Path) -> int:
    """Run all cases with both releases; return the number of failures."""
    newest = conda_program("minio", "minio-server")
    failures = _permission_failures(newest, work)
    for release, program in (("oldest", oldest_minio()), ("newest", newest)):
        for name, case in CASES.items():
            (folder := work / "case").mkdir()
            problems = problems_with(program, folder, case)
            print_step(
                f"{'FAILED' if problems else 'ok'}: {name}, {release} MinIO" + "".join(f"\n{one}" for one in problems)
            )
            failures += len(problems)
            shutil.rmtree(folder)
    return failures
