"""SSE-C and SSE-S3, each in one request and in parts. boto3 confirms how the files are stored."""

import os
from base64 import b64encode
from pathlib import Path

from tools.stress.clients.programs import command_lines, data_tools, mc, restic
from tools.stress.clients.shell import ClientFailed, Shell

#: The part of the test whose cluster has a master key.
PART = "encrypted"
KEY, BUCKET = os.urandom(32), "secrets"


def _check_stored(shell: Shell, bucket: str, prefix: str = "") -> list[str]:
    """Return the ETags below a prefix. Raises ClientFailed unless the files are encrypted as their names say."""
    etags = []
    for key in [one for one in shell.keys(bucket) if one.startswith(prefix)]:
        customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": KEY} if key.startswith("sse-c/") else {}
        found = shell.head(bucket, key, **customer)
        if found.get("SSECustomerAlgorithm" if customer else "ServerSideEncryption") != "AES256":
            raise ClientFailed(f"{key} is not encrypted")
        etags.append(found["ETag"])
    return etags


def _round_trips(shell: Shell, command: str, root: str, options: dict[str, str], copy_source: str = "") -> None:
    """Upload, copy and download a folder. options: by kind. copy_source: what copies of SSE-C files need besides."""
    shell.make_bucket(BUCKET)
    (shell.work / "key").write_bytes(KEY)
    for kind, own in options.items():
        run, remote, back = f"{command} {own}".split(), f"{root}{BUCKET}/{kind}", shell.new_folder()
        shell(*run, "tree/", f"{remote}/tree/")
        shell(*run, *copy_source.split() if kind == "sse-c" else (), f"{remote}/tree/", f"{remote}/copy/")
        shell(*run, f"{remote}/copy/", f"{back}/")
        shell.check_same("tree", back)
        if {"-" in etag for etag in _check_stored(shell, BUCKET, f"{kind}/")} != {True, False}:
            raise ClientFailed(f"{kind}: not both single and multipart uploads were made")


def test_aws(shell: Shell) -> None:
    """It copies large files in parts, too."""
    options = {"sse-c": "--sse-c AES256 --sse-c-key fileb://key", "sse-s3": "--sse AES256"}
    copy_source = "--sse-c-copy-source AES256 --sse-c-copy-source-key fileb://key"
    _round_trips(shell, "aws s3 cp --recursive", "s3://", options, copy_source)


def test_boto3(shell: Shell) -> None:
    """Its managed transfers."""
    script = Path(__file__).parents[1] / "scripts/boto3_encrypted.py"
    (shell.work / script.name).write_text(script.read_text())
    _round_trips(shell, f"python {script.name}", "s3://", {"sse-c": "key", "sse-s3": ""})


def test_rclone(shell: Shell) -> None:
    """It compares ETags with MD5s, unless it has a customer key."""
    options = {
        "sse-c": f"--s3-sse-customer-algorithm AES256 --s3-sse-customer-key-base64 {b64encode(KEY).decode()}",
        "sse-s3": "--s3-server-side-encryption AES256",
    }
    _round_trips(shell, "rclone copy --s3-upload-cutoff 8M --s3-copy-cutoff 8M", "dynafs:", options)
    for kind, own in options.items():
        shell("rclone", "check", *own.split(), "tree", f"dynafs:{BUCKET}/{kind}/copy")


def test_mc(shell: Shell) -> None:
    """It also sets the default of a bucket."""
    shell.run_examples("mc", mc.ALIAS)
    options = {"sse-c": f"--enc-c dynafs/{BUCKET}/={KEY.hex()}", "sse-s3": f"--enc-s3 dynafs/{BUCKET}/"}
    _round_trips(shell, "mc cp --recursive", "dynafs/", options)
    shell("mc", "encrypt", "set", "sse-s3", f"dynafs/{BUCKET}")
    shell("mc", "cp", "photos/cat.jpg", f"dynafs/{BUCKET}/default")
    _check_stored(shell, BUCKET, "default")
    for command in ("info", "clear"):
        shell("mc", "encrypt", command, f"dynafs/{BUCKET}")


def test_restic(shell: Shell) -> None:
    """It sends no header for encryption, so the bucket's default applies."""
    shell.make_bucket("restic-test")
    shell("dynafs", "encryption", "bucket", "restic-test", "on")
    restic.test(shell)
    if not _check_stored(shell, "restic-test"):
        raise ClientFailed("the repository is not in the encrypting bucket")


_TESTS = {"aws": test_aws, "boto3": test_boto3, "rclone": test_rclone, "mc": test_mc, "restic": test_restic}
CLIENTS = tuple(
    client._replace(name=f"{client.name}-sse", test=_TESTS[client.name], endure=None, parts=(PART,))
    for module in (command_lines, data_tools, mc, restic)
    for client in module.CLIENTS
    if client.name in _TESTS
)
