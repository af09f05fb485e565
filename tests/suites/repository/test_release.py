"""`tools/dev release` refuses what cannot be released, and says what to do."""

import os
import re
import shlex
import shutil
import sys
from pathlib import Path

import pytest

from tools.release import github, registry, trial, wheel
from tools.release.__main__ import main, parser
from tools.release.artifacts import ARCHITECTURES, TARGETS, Artifacts, begin_test, record_test
from tools.release.commands import ROOT, ReleaseError, git
from tools.release.versions import is_latest, problems


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """A committed checkout that is ready for version 1.2.0."""
    (tmp_path / "dynafs").mkdir()
    (tmp_path / "dynafs/__init__.py").write_text('__version__ = "1.2.0"\n')
    (tmp_path / "CHANGELOG.md").write_text("# Changelog\n\n## 1.2.0 - 2031-05-06\n\n- New.\n\n## 1.1.0 - 2031-01-01\n")
    git(tmp_path, "init", "--quiet")
    commit(tmp_path)
    return tmp_path


def commit(root: Path) -> None:
    """Commit everything."""
    git(root, "add", ".")
    git(root, "-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "--quiet", "--message", "Change")


def test_release_finds_nothing_wrong_in_a_ready_checkout(checkout: Path) -> None:
    """Version, changelog and tags agree."""
    assert problems(checkout) == []


def test_release_refuses_a_version_that_is_tagged(checkout: Path) -> None:
    """A published version never changes."""
    git(checkout, "tag", "v1.2.0")
    assert problems(checkout) == ["the tag v1.2.0 exists; raise the version in dynafs/__init__.py"]


def test_release_refuses_an_outdated_changelog(checkout: Path) -> None:
    """Its top section names the version and a date."""
    (checkout / "dynafs/__init__.py").write_text('__version__ = "1.3.0"\n')
    commit(checkout)
    assert problems(checkout) == ["CHANGELOG.md: the top section is '1.2.0 - 2031-05-06'; name it '1.3.0 - YYYY-MM-DD'"]


def test_release_refuses_uncommitted_changes(checkout: Path) -> None:
    """What is published is what the tag names."""
    (checkout / "new.txt").write_text("x")
    assert problems(checkout) == ["the checkout has changes; commit them first"]


def tag_version(root: Path, version: str) -> None:
    """Commit and tag a version, with its section in the changelog."""
    (root / "dynafs/__init__.py").write_text(f'__version__ = "{version}"\n')
    sections = (
        f"## {version} - 2031-05-07\n\n- See [this](docs/a.md), [that](https://example.org).\n\n## 0.1.0\n\n- Old."
    )
    (root / "CHANGELOG.md").write_text(f"# Changelog\n\n{sections}\n")
    commit(root)
    git(root, "tag", f"v{version}")


def test_tag_must_name_the_version_and_the_commit(checkout: Path) -> None:
    """Else other code would be published under it."""
    tag_version(checkout, "1.3.0")
    git(checkout, "tag", "v1.4.0")
    assert problems(checkout, "v1.3.0") == []
    [problem] = problems(checkout, "v1.4.0")
    assert problem.startswith("the tag is v1.4.0, but dynafs/__init__.py has 1.3.0")
    (checkout / "later.txt").write_text("x")
    commit(checkout)
    [problem] = problems(checkout, "v1.3.0")
    assert problem.startswith("the tag v1.3.0 does not name this commit")


@pytest.mark.parametrize("step", ["check", "publish-images 127.0.0.1:1/a/b", "publish-wheel a/b"])
def test_undated_changelog_stops_a_step(checkout: Path, step: str, monkeypatch, capsys) -> None:
    """Also when the check before it was left out."""
    (checkout / "CHANGELOG.md").write_text("## 1.2.0 - Unreleased\n")
    commit(checkout)
    git(checkout, "tag", "v1.2.0")
    monkeypatch.setattr("tools.release.__main__.ROOT", checkout)
    name, *arguments = step.split()
    assert main([name, "v1.2.0", *arguments]) == 1
    assert "name it '1.2.0 - YYYY-MM-DD'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("earlier", "version", "moves"),
    [("1.9.0", "1.10.0", True), ("1.10.0", "1.9.1", False), ("1.9.0", "2.0.0rc1", False), ("2.0.0rc1", "1.9.1", True)],
)
def test_latest_moves_only_to_the_highest_final_release(
    checkout: Path, earlier: str, version: str, moves: bool
) -> None:
    tag_version(checkout, earlier)
    tag_version(checkout, version)
    assert is_latest(checkout) == moves


def test_mistyped_tag_does_not_hold_latest_back(checkout: Path) -> None:
    git(checkout, "tag", "v12.0.0")
    assert is_latest(checkout)


def test_each_image_has_tags_of_its_own() -> None:
    def tags(*, is_latest: bool) -> list[list[str]]:
        return [registry.shared_tags("1.2.0", target, is_latest=is_latest) for target in TARGETS]

    assert tags(is_latest=True) == [["1.2.0", "latest"], ["1.2.0-minio", "minio"]]
    assert tags(is_latest=False) == [["1.2.0"], ["1.2.0-minio"]]


def passed_files(folder: Path, version: str) -> Artifacts:
    """Return all files of a release, with their receipts."""
    artifacts = Artifacts(folder, version)
    for architecture in ARCHITECTURES.values():
        for file in (artifacts.wheel, *(artifacts.image(target, architecture) for target in TARGETS)):
            file.write_text(file.name)
            record_test(file, architecture)
    return artifacts


@pytest.fixture
def calls(tmp_path_factory: pytest.TempPathFactory, monkeypatch) -> Path:
    """A log of the arguments and notes that gh and docker get. Neither runs."""
    folder = tmp_path_factory.mktemp("programs")
    for name in ("gh", "docker"):
        show = 'for one; do echo "$one"; case $one in --notes-file=*) cat "${one#*=}";; esac; done'
        (folder / name).write_text(f"#!/bin/sh\n{show} >> {folder}/calls\n")
        (folder / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    return folder / "calls"


@pytest.mark.parametrize(
    ("spoil", "reason"),
    [
        (lambda files: files.image("minio", "arm64").unlink(), "image-1.2.0-minio-arm64.tar is missing"),
        (lambda files: files.image("", "amd64").write_text("rebuilt"), "is not the file that was tested on amd64"),
        (lambda files: begin_test(files.wheel, "arm64"), "whl has not passed its test on arm64"),
    ],
    ids=["missing", "changed", "failed"],
)
def test_nothing_is_published_unless_every_file_has_passed(checkout, tmp_path_factory, calls, spoil, reason) -> None:
    artifacts = passed_files(tmp_path_factory.mktemp("release"), "1.2.0")
    spoil(artifacts)
    with pytest.raises(ReleaseError, match=reason):
        registry.publish(artifacts, "127.0.0.1:1/a/b", is_latest=True)
    with pytest.raises(ReleaseError, match=reason):
        github.publish(artifacts, checkout, "a/b")
    assert not calls.exists()


@pytest.mark.parametrize(
    ("version", "options"),
    [("1.3.0", {"--latest=true", "--prerelease=false"}), ("1.3.0rc1", {"--latest=false", "--prerelease=true"})],
)
def test_release_on_github_has_the_wheel_and_its_notes(checkout, tmp_path_factory, calls, version, options) -> None:
    tag_version(checkout, version)
    artifacts = passed_files(tmp_path_factory.mktemp("release"), version)
    github.publish(artifacts, checkout, "a/b")
    *arguments, notes = calls.read_text().splitlines()
    assert {str(artifacts.wheel), "--repo=a/b", *options} <= {*arguments}
    assert notes == f"- See [this](https://github.com/a/b/blob/v{version}/docs/a.md), [that](https://example.org)."


def test_trial_passes_a_node_only_if_it_keeps_its_objects(tmp_path: Path) -> None:
    program = Path(sys.executable).with_name("dynafs")

    def forgetful_node():
        shutil.rmtree(tmp_path / "data")
        return wheel.running_node(program, tmp_path)

    trial.store_and_read(lambda: wheel.running_node(program, tmp_path))
    with pytest.raises(ReleaseError, match="NoSuchBucket"):
        trial.store_and_read(forgetful_node)


def test_workflow_runs_the_steps_in_order_and_only_its_last_job_can_write() -> None:
    workflow = (ROOT / ".github/workflows/release.yml").read_text()
    lines = re.findall(r"run: tools/dev release (.*)", workflow)
    assert [parser().parse_args(shlex.split(line)).step for line in lines] == [
        "check", "build-wheel", "test-wheel", "build-images", "test-images", "check", "publish-images", "publish-wheel",
    ]  # fmt: skip
    before, publishing = workflow.split("\n  publish:\n")
    assert publishing.startswith("    needs: test\n")
    assert re.findall(r": write|secrets\.", before) == []


def test_workflows_name_the_version_of_their_runners() -> None:
    """Otherwise one version of Docker could save the images, and another push them."""
    assert [path.name for path in (ROOT / ".github/workflows").iterdir() if "-latest" in path.read_text()] == []
