"""Versioning and Object Lock with aws, mc and rclone: the examples of their page, and what must hold afterwards."""

import json

from tools.clients.programs import command_lines, mc
from tools.clients.shell import ClientFailed, Shell, blocks

#: The examples of the page, in its order.
AWS_UNDO, AWS_LOCK, MC_UNDO, MC_LOCK, RCLONE_UNDO = range(5)


def test_aws(shell: Shell) -> None:
    """Restore by a copy, page through versions, and lift both kinds of lock."""
    _run_examples(shell, AWS_UNDO, AWS_LOCK)
    _run(shell, "aws s3 cp s3://photos/pet.jpg now.jpg")
    for file in "old.jpg", "now.jpg":
        shell.check_same("photos/cat.jpg", file)
    _run(shell, "aws s3api list-object-versions --bucket photos --page-size 1 --query length(Versions)", "3")
    file = "--bucket vault --key cat.jpg"
    version_id = json.loads(_run(shell, f"aws s3api head-object {file}", "GOVERNANCE"))["VersionId"]
    delete = f"aws s3api delete-object {file} --version-id {version_id}"
    _check_locked(shell, f"{delete} --bypass-governance-retention")
    _run(shell, f"aws s3api put-object-legal-hold {file} --legal-hold Status=OFF")
    _check_locked(shell, delete)
    _run(shell, f"{delete} --bypass-governance-retention")
    _run(shell, "aws s3api delete-bucket --bucket vault")


def test_mc(shell: Shell) -> None:
    """Rewind and undo; forced removal works only once the locks are lifted."""
    shell("bash", "-euc", blocks("mc", "sh")[0])
    _run_examples(shell, MC_UNDO, MC_LOCK)
    _run(shell, "mc cp dynafs/photos/pet.jpg now.jpg")
    for file in "old.jpg", "now.jpg":
        shell.check_same("photos/cat.jpg", file)
    _run(shell, "mc version suspend dynafs/photos")
    _run(shell, "mc version info dynafs/photos", "suspended")
    file = "dynafs/vault/cat.jpg"
    _run(shell, "mc retention info --default dynafs/vault", "30DAYS")
    _run(shell, f"mc retention info {file}", "GOVERNANCE")
    _run(shell, f"mc legalhold info {file}", "ON")
    _check_locked(shell, f"mc rm --versions --force --bypass {file}")
    _run(shell, f"mc legalhold clear {file}")
    _check_locked(shell, "mc rb --force dynafs/vault")
    _run(shell, f"mc retention clear {file}")
    _run(shell, "mc rb --force dynafs/vault dynafs/photos")


def test_rclone(shell: Shell) -> None:
    """Read a folder as it was, and purge a bucket with all its versions."""
    _run_examples(shell, RCLONE_UNDO)
    shell.check_same("photos", "old")
    _run(shell, "rclone copyto dynafs:photos/2026/cat.jpg now.jpg")
    shell.check_same("photos/dog.jpg", "now.jpg")
    _run(shell, "rclone size --json --s3-versions --s3-list-chunk 1 dynafs:photos", '"count":3,')
    _run(shell, "rclone purge dynafs:photos")


def _run_examples(shell: Shell, *numbers: int) -> None:
    for number in numbers:
        shell("bash", "-euc", blocks("versions", "sh")[number])


def _run(shell: Shell, command: str, wanted: str = "") -> str:
    if wanted not in (output := shell(*command.split())):
        raise ClientFailed(f"{command} did not report {wanted}: {output}")
    return output


def _check_locked(shell: Shell, command: str) -> None:
    try:
        output = _run(shell, command)
    except ClientFailed as error:
        output = str(error)
    if "protected by Object Lock" not in output or shell.keys("vault") != ["cat.jpg"]:
        raise ClientFailed(f"{command} was not stopped by the lock: {output}")


_TESTS = {"aws": test_aws, "mc": test_mc, "rclone": test_rclone}
#: Not while a node restarts: enabling versioning needs all of them.
CLIENTS = tuple(
    client._replace(name=f"{client.name}-versions", test=_TESTS[client.name], endure=None, parts=("http", "https"))
    for client in (*command_lines.CLIENTS, *mc.CLIENTS)
    if client.name in _TESTS
)
