"""What the source, the changelog and the tags say about a version."""

import re
from pathlib import Path

from tools.release.commands import ReleaseError, git

VERSION = re.compile(r"(\d+)\.(\d+)\.(\d+)(?P<pre>(a|b|rc)\d+)?")
SOURCE = "dynafs/__init__.py"


def version_of(root: Path) -> str:
    """Return the package's version as its source has it."""
    return _version_in((root / SOURCE).read_text())


def _version_in(source: str) -> str:
    found = re.search(r'^__version__ = "(.*)"$', source, re.MULTILINE)
    return found[1] if found else ""


def problems(root: Path, tag: str | None = None) -> list[str]:
    """Return what stands against a release of the checkout at `root`, each with its remedy.

    tag: the one to be published. Without it, the checkout is yet to be tagged.
    """
    version, found = version_of(root), []
    if not VERSION.fullmatch(version):
        found.append(f"{SOURCE}: {version!r} is no version such as 1.2.0 or 1.2.0rc1")
    sections = re.findall(r"^## (.+)$", (root / "CHANGELOG.md").read_text(), re.MULTILINE)
    if not sections or not re.fullmatch(rf"{re.escape(version)} - \d{{4}}-\d\d-\d\d", sections[0]):
        top = sections[0] if sections else "missing"
        found.append(f"CHANGELOG.md: the top section is {top!r}; name it '{version} - YYYY-MM-DD'")
    if git(root, "status", "--porcelain"):
        found.append("the checkout has changes; commit them first")
    if tag is None:
        if git(root, "tag", "--list", f"v{version}"):
            found.append(f"the tag v{version} exists; raise the version in {SOURCE}")
    elif tag != f"v{version}":
        found.append(f"the tag is {tag}, but {SOURCE} has {version}; delete the tag, and run tools/dev release")
    elif tag not in git(root, "tag", "--points-at", "HEAD").split():
        found.append(f"the tag {tag} does not name this commit; check it out, or make it with tools/dev release")
    return found


def is_prerelease(version: str) -> bool:
    """Return whether this is an alpha, a beta or a release candidate."""
    return _final_numbers(version) is None


def is_latest(root: Path) -> bool:
    """Return whether the checkout is a final release, and no higher one is tagged."""
    own = _final_numbers(version_of(root))
    if own is None:
        return False
    higher = [tag for tag in git(root, "tag", "--list", "v*").split() if (_final_numbers(tag[1:]) or own) > own]
    # A mistyped tag was never published, and must not hold `latest` back.
    return not any(_names_its_version(root, tag) for tag in higher)


def _final_numbers(version: str) -> tuple[int, ...] | None:
    found = VERSION.fullmatch(version)
    return tuple(map(int, found.group(1, 2, 3))) if found and not found["pre"] else None


def _names_its_version(root: Path, tag: str) -> bool:
    try:
        return tag == f"v{_version_in(git(root, 'show', f'refs/tags/{tag}:{SOURCE}'))}"
    except ReleaseError:
        return True  # in doubt, `latest` stays where it is


def notes(root: Path, files_url: str) -> str:
    """Return the top section of the changelog. Its links to files of the repository lead below `files_url`."""
    section = re.split(r"^## .+$", (root / "CHANGELOG.md").read_text(), flags=re.MULTILINE)[1].strip()
    section = section.replace("](#", "](CHANGELOG.md#")
    return re.sub(r"\]\((?!\w+:)", lambda _: f"]({files_url}/", section)
