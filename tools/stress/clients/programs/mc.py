"""MinIO's command line client, which sends checksums in trailers and uses MinIO's extensions of S3."""

import base64
import hashlib
import json
import zipfile
from collections.abc import Mapping
from functools import partial
from itertools import product

from tools.stress.clients.client import Client
from tools.stress.clients.matrix import SIZES, Commands, endurance_of, test_of
from tools.stress.clients.shell import ClientFailed, Shell

MC = Commands(
    make="mc mb dynafs/{bucket}",
    put="mc cp {file} dynafs/{bucket}/{key}",
    get="mc cp dynafs/{bucket}/{key} {file}",
    put_folder="mc mirror {folder} dynafs/{bucket}/tree",
    get_folder="mc mirror dynafs/{bucket}/copy {folder}",
    copy_folder="mc mirror dynafs/{bucket}/tree dynafs/{bucket}/copy",
    show="mc ls --recursive dynafs/{bucket}",
    clear="mc rm --recursive --force dynafs/{bucket}",
    remove="mc rb dynafs/{bucket}",
)
#: The example of its page that stores the shell's key.
ALIAS = 1
EXPORT = "export.zip"
ALGORITHMS = ("CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256")
#: {command: what mc reports}. The key of the test has no permission on the cluster.
REFUSED: Mapping[str, str] = {
    "watch dynafs": "`Watch` is not supported",
    "admin info dynafs": "lacks permission to inspect",
    "admin user list dynafs": "lacks permission to operate",
    "admin user add dynafs someone some-secret": "only an operator",
    f"admin cluster iam import dynafs {EXPORT}": "dynafs key import-minio",
    "quota info dynafs/photos": "lacks permission to inspect",
    "encrypt set sse-s3 dynafs/photos": "s3.has_encrypted_disks",
}
#: {mode of `mc anonymous set`: (its name in `mc anonymous list`, what everyone may then do)}
ANONYMOUS_MODES: Mapping[str, tuple[str, set[str]]] = {
    "download": ("readonly", {"get", "list"}),
    "upload": ("writeonly", {"put", "delete"}),
    "private": ("", set()),
    "public": ("readwrite", {"get", "list", "put", "delete"}),
    "none": ("", set()),
}


def test(mc: Shell) -> None:
    """The page, what only mc asks for, and the matrix."""
    # Listings have whole seconds, so a file written in the second of its upload looks newer than its copy.
    mc("touch", "--date", "1 hour ago", "photos/cat.jpg", "photos/dog.jpg")
    mc.run_page("mc")
    for option, pattern in (("--tags", "animal=cat"), ("--metadata", "X-Amz-Meta-Camera=x100")):
        if (found := mc("mc", "find", "dynafs/photos", option, pattern).split()) != ["dynafs/photos/best.jpg"]:
            raise ClientFailed(f"mc find {option} found {found}")
    if ".jpg" in (output := mc("mc", "mirror", "--overwrite", "photos", "dynafs/photos/2026")):
        raise ClientFailed(f"a second mirror copied files again: {output}")
    _check_checksums(mc)
    mc.run_examples("mc", ALIAS)
    _check_anonymous(mc)
    _check_refusals(mc)
    test_of(MC)(mc)


def endure(mc: Shell) -> None:
    """The folders of the matrix, with the alias of the page."""
    mc.run_examples("mc", ALIAS)
    endurance_of(MC)(mc)


def _check_checksums(mc: Shell) -> None:
    """Upload with each algorithm, in one request and as a multipart upload."""
    for algorithm in ALGORITHMS:
        for size in (1, SIZES[-1]):
            file, target = f"tree/{size}", f"dynafs/photos/{algorithm}/{size}"
            mc("mc", "cp", "--checksum", algorithm, file, target)
            if algorithm not in _checksums(mc, target):
                raise ClientFailed(f"{target} has no {algorithm}")
            back = mc.new_folder()
            mc("mc", "cp", target, back)
            mc.check_same(file, f"{back}/{size}")
    wanted = base64.b64encode(hashlib.sha256((mc.work / "tree/1").read_bytes()).digest()).decode()
    if (found := _checksums(mc, "dynafs/photos/SHA256/1")["SHA256"]) != wanted:
        raise ClientFailed(f"the SHA256 is {found}, not {wanted}")


def _checksums(mc: Shell, target: str) -> dict[str, str]:
    return dict(json.loads(mc("mc", "stat", "--json", target)).get("checksum", {}))


def _check_anonymous(mc: Shell) -> None:
    """Each mode, on a bucket and on a prefix, must read back and allow exactly what it names."""
    mc.make_bucket("open")
    for folder in ("in/", "out/"):
        mc("mc", "cp", "photos/cat.jpg", f"dynafs/open/{folder}")
    anonymous = partial(mc, "mc", "anonymous")
    for prefix, (mode, (listed, allowed)) in product(("", "in/"), ANONYMOUS_MODES.items()):
        target = f"dynafs/open/{prefix}"
        anonymous("set", mode, target)
        _expect(f"get {target}", anonymous("get", target).split()[-1], f"`{mode if allowed else 'private'}`")
        _expect("list", anonymous("list", "dynafs/open").strip(), listed and f"open/{prefix}* => {listed}")
        _expect(f"set {mode} {target}", _public_rights(mc), [allowed, set() if prefix else allowed])
    anonymous("set", "download", "dynafs/open/in/")
    anonymous("set", "upload", "dynafs/open/out/")
    (mc.work / "policy.json").write_text(anonymous("get-json", "dynafs/open"))
    anonymous("set", "private", "dynafs/open/in/")
    _expect("set private on one of two prefixes", _public_rights(mc), [set(), {"put", "delete"}])
    anonymous("set-json", "policy.json", "dynafs/open")
    _expect("set-json", _public_rights(mc), [{"get", "list"}, {"put", "delete"}])


def _public_rights(mc: Shell) -> list[set[str]]:
    """Return what requests without a key may do in the folders `in` and `out`."""
    url, found = f"{mc.environment['AWS_ENDPOINT_URL']}/open", []
    status = partial(mc, "curl", "--silent", "--output", "response", "--write-out", "%{http_code}")
    for folder in ("in", "out"):
        statuses = {
            "get": status(f"{url}/{folder}/cat.jpg"),
            "list": status(f"{url}?prefix={folder}/"),
            "put": status("--upload-file", "tree/1", f"{url}/{folder}/new"),
            "delete": status("--request", "DELETE", f"{url}/{folder}/new"),
        }
        found.append({name if code < "300" else f"{name} {code}" for name, code in statuses.items() if code != "403"})
    return found


def _expect(command: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise ClientFailed(f"mc anonymous {command}: {found}, not {wanted}")


def _check_refusals(mc: Shell) -> None:
    """What dynafs or the key lacks must be named as such, not as a wrong signature or a missing bucket."""
    zipfile.ZipFile(mc.work / EXPORT, "w").close()
    for command, wanted in REFUSED.items():
        # The exit code says nothing: that of `mc watch` is 0 after an error.
        try:
            output = mc("mc", *command.split())
        except ClientFailed as error:
            output = str(error)
        if wanted not in output:
            raise ClientFailed(f"mc {command} did not report {wanted}: {output}")


CLIENTS = (Client("mc", test, endure, is_patient=False, conda=("minio-client>=2025.8",)),)
