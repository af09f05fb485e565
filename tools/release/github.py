"""Makes the release on GitHub, with the tested wheel and the version's section of the changelog."""

import tempfile
from pathlib import Path

from tools.release import versions
from tools.release.artifacts import Artifacts
from tools.release.commands import run


def publish(artifacts: Artifacts, root: Path, repository: str) -> None:
    """repository: OWNER/NAME. gh takes its token from GH_TOKEN, and refuses to replace a release."""
    artifacts.require_tested()
    tag = f"v{artifacts.version}"
    options = [
        f"--repo={repository}",
        f"--title=dynafs {artifacts.version}",
        "--verify-tag",
        f"--prerelease={str(versions.is_prerelease(artifacts.version)).lower()}",
        f"--latest={str(versions.is_latest(root)).lower()}",
    ]
    with tempfile.TemporaryDirectory() as work:
        notes = Path(work, "notes.md")
        notes.write_text(versions.notes(root, f"https://github.com/{repository}/blob/{tag}"))
        run("gh", "release", "create", tag, artifacts.wheel, *options, f"--notes-file={notes}")
