"""Versioning and Object Lock with aws, mc and rclone: the examples of their page, and what must hold afterwards."""

import json

from tools.stress.clients.programs import command_lines, mc
from tools.stress.clients.shell import ClientFailed, Shell, blocks

#: The examples of the page, after the one that makes buckets and a key.
AWS, MC, RCLONE = range(1, 4)


def test_aws(shell: Shell) -> None:
    """Restore by a copy, page through versions, and lift both kinds of lock."""
    shell.with_key_of("versions").run_examples("versions", AWS)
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
    _run(shell, "aws s3api create-bucket --bucket vault --object-lock-enabled-for-bucket")
    _run(shell, "aws s3api put-bucket-versioning --bucket vault --versioning-configuration Status=Enabled")
    rule = "ObjectLockEnabled=Enabled,Rule={DefaultRetention={Mode=GOVERNANCE,Days=30}}"
    _run(shell, f"aws s3api put-object-lock-configuration --bucket vault --object-lock-configuration {rule}")


def test_mc(shell: Shell) -> None:
    """Rewind and undo; forced removal works only once the locks are lifted."""
    shell.with_key_of("versions").run_examples("versions", MC, before=blocks("mc", "sh")[mc.ALIAS])
    shell.run_examples("mc", mc.ALIAS)
    _run(shell, "mc undo --last 2 dynafs/photos/pet.jpg")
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
    _run(shell, "mc mb --with-lock dynafs/vault")
    _run(shell, "mc version enable dynafs/vault")
    _run(shell, "mc retention set --default governance 30d dynafs/vault")


def test_rclone(shell: Shell) -> None:
    """Read a folder as it was, and purge a bucket with all its versions."""
    configure = blocks("rclone", "sh")[1].splitlines()[0]
    shell.with_key_of("versions").run_examples("versions", RCLONE, before=configure)
    _run(shell, "rclone backend versioning dynafs:photos Enabled", "Enabled")
    shell.check_same("photos", "old")
    _run(shell, "rclone copyto dynafs:photos/2026/cat.jpg now.jpg")
    shell.check_same("photos/dog.jpg", "now.jpg")
    _run(shell, "rclone size --json --s3-versions --s3-list-chunk 1 dynafs:photos", '"count":3,')
    _run(shell, "rclone purge dynafs:photos")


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
