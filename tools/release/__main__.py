"""`tools/dev release`: check that this commit can be released, build the package, and tag it.

    tools/dev release --dry-run    only check, and print what would be done
    tools/dev release

The version is the one in dynafs/__init__.py. Nothing leaves the machine until the tag is pushed. The release workflow
then runs the steps below, in their order. They keep their files in dist/release, and only the last two publish.
"""

import argparse
import sys

from tools.release import github, images, registry, wheel
from tools.release.artifacts import Artifacts
from tools.release.commands import ROOT, ReleaseError, run
from tools.release.versions import is_latest, problems, version_of

#: {step: (what it does with the files, its help)}
LOCAL_STEPS = {
    "build-wheel": (wheel.build, "build the wheel"),
    "test-wheel": (wheel.test, "install the wheel in a new environment; store and read objects"),
    "build-images": (images.build, "build both images for this machine's architecture"),
    "test-images": (images.test, "start each image; store and read objects"),
}
PAIRING_STEP = """before you push the tag, compare this commit with the last release, on a quiet machine:
  tools/dev bench deployed --against LAST_RELEASE
  tools/dev bench deployed --against LAST_RELEASE --nodes 3
  tools/dev bench mixed --against LAST_RELEASE
  tools/dev bench mixed --against LAST_RELEASE --nodes 3
repeat each row that loses a tenth, and then fix or explain it"""


def parser() -> argparse.ArgumentParser:
    """Return the parser of the command line."""
    whole = argparse.ArgumentParser(
        prog="tools/dev release", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    whole.add_argument("--dry-run", action="store_true", help="check, and print what would be done; not with a step")
    steps = whole.add_subparsers(dest="step", title="steps", metavar="STEP")
    check = steps.add_parser("check", help="check that tag, version, changelog and checkout agree")
    for name, (_, summary) in LOCAL_STEPS.items():
        steps.add_parser(name, help=summary)
    to_registry = steps.add_parser("publish-images", help="push the tested images of both architectures")
    to_github = steps.add_parser("publish-wheel", help="make the release on GitHub, with the tested wheel")
    for step in (check, to_registry, to_github):
        step.add_argument("tag", help="such as v1.2.0")
    to_registry.add_argument("name", help="such as ghcr.io/OWNER/REPOSITORY; log in with docker first")
    to_github.add_argument("repository", help="OWNER/REPOSITORY; the token is in GH_TOKEN")
    return whole


def build_and_tag(*, is_dry_run: bool) -> None:
    """Check, then build and tag."""
    version, found = version_of(ROOT), problems(ROOT)
    commands = [
        [sys.executable, "-m", "hatchling", "build", "-t", "sdist", "-t", "wheel"],
        ["git", "tag", "--annotate", f"v{version}", "--message", f"dynafs {version}"],
    ]
    print(PAIRING_STEP, flush=True)
    for command in commands if is_dry_run else []:
        print("would run:", *command, flush=True)
    if found:
        raise ReleaseError("\n".join(found))
    if is_dry_run:
        return
    for command in commands:
        run(*command)
    print("built and tagged; this starts the workflow that tests and publishes the wheel and the images:")
    print(f"  git push origin v{version}")
    print("the workflow leaves PyPI out; this publishes there:")
    print(f"  tools/dev shell uv publish dist/dynafs-{version}*")


def run_step(options: argparse.Namespace) -> None:
    """Run one step of the workflow."""
    artifacts = Artifacts(ROOT / "dist/release", version_of(ROOT))
    if options.step in LOCAL_STEPS:
        LOCAL_STEPS[options.step][0](artifacts)
        return
    if found := problems(ROOT, options.tag):
        raise ReleaseError("\n".join(found))
    is_newest = is_latest(ROOT)
    print(f"{options.tag} can be released; `latest` {'moves to it' if is_newest else 'stays where it is'}", flush=True)
    if options.step == "publish-images":
        registry.publish(artifacts, options.name, is_latest=is_newest)
    elif options.step == "publish-wheel":
        github.publish(artifacts, ROOT, options.repository)


def main(arguments: list[str]) -> int:
    """Run the command line; return the exit code."""
    options = parser().parse_args(arguments)
    if options.step and options.dry_run:
        parser().error("a step has no --dry-run")
    try:
        if options.step:
            run_step(options)
        else:
            build_and_tag(is_dry_run=options.dry_run)
    except (ReleaseError, FileNotFoundError) as error:  # the second: docker or gh is not installed
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
