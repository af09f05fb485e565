"""Pushes the tested images to a registry, where one tag serves both architectures."""

import json
import subprocess
import tarfile
from pathlib import Path

from tools.release import images
from tools.release.artifacts import ARCHITECTURES, TARGETS, Artifacts, image_tag
from tools.release.commands import ReleaseError, output, run


def shared_tags(version: str, target: str, *, is_latest: bool) -> list[str]:
    """Return the tags that users pull: `1.2.0` and `latest`, or `1.2.0-minio` and `minio`."""
    return [image_tag(version, target), *([target or "latest"] if is_latest else [])]


def publish(artifacts: Artifacts, name: str, *, is_latest: bool) -> None:
    """Push all images under `name`, such as ghcr.io/OWNER/REPOSITORY. After a failure, this can be run again."""
    artifacts.require_tested()
    name = name.lower()  # GitHub allows capitals, and registries do not
    parts = {
        (target, architecture): f"{name}:{image_tag(artifacts.version, target, architecture)}"
        for target in TARGETS
        for architecture in ARCHITECTURES.values()
    }
    tested = {reference: _id_in_archive(artifacts.image(*part)) for part, reference in parts.items()}
    for part, reference in parts.items():
        if _id_in_registry(reference) not in (None, tested[reference]):
            raise ReleaseError(f"{reference} is published with other contents; raise the version")
        output("docker", "tag", images.load(artifacts, *part), reference)
    for reference, image_id in tested.items():
        run("docker", "push", reference)
        if _id_in_registry(reference) != image_id:
            raise ReleaseError(f"the registry does not show the tested image as {reference}")
    for target in TARGETS:
        members = [parts[target, architecture] for architecture in ARCHITECTURES.values()]
        for tag in shared_tags(artifacts.version, target, is_latest=is_latest):
            _push_list(f"{name}:{tag}", members)


def _push_list(reference: str, members: list[str]) -> None:
    # The client keeps the list of a failed push, and would refuse to make it again.
    subprocess.run(["docker", "manifest", "rm", reference], capture_output=True, check=False)
    run(*_manifest_command("create", reference), *members)
    run(*_manifest_command("push", reference), "--purge")


def _manifest_command(verb: str, reference: str) -> list[str]:
    # `docker push` accepts plain HTTP on loopback by itself; `docker manifest` has to be told.
    is_loopback = reference.startswith(("127.0.0.1:", "localhost:"))
    return ["docker", "manifest", verb, *(["--insecure"] if is_loopback else []), reference]


def _id_in_archive(archive: Path) -> str:
    """Return the digest of the image's configuration, which covers its layers and survives a push."""
    with tarfile.open(archive) as files:
        manifest = files.extractfile("manifest.json")
        assert manifest is not None
        return f"sha256:{Path(json.load(manifest)[0]['Config']).stem}"


def _id_in_registry(reference: str) -> str | None:
    """Return that digest for a pushed image, or None if the registry shows none."""
    try:
        manifest = json.loads(output(*_manifest_command("inspect", reference)))
    except ReleaseError:
        # Registries do not agree on an error for a name that is new. One that is out of reach fails the push.
        return None
    return str(manifest.get("config", {}).get("digest"))
