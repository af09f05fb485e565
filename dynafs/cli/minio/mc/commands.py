"""The commands, and how they end."""

import json
import warnings
from collections.abc import Callable
from xml.sax.saxutils import escape

from urllib3.exceptions import InsecureRequestWarning

from dynafs.cli.minio.mc.aliases import checked_alias, find_alias, save_alias
from dynafs.cli.minio.mc.anonymous import LEVELS, as_list, is_public, with_access
from dynafs.cli.minio.mc.listing import lines_of
from dynafs.cli.minio.mc.store import DEFAULT_REGION, Alias, Failed, Store, pause
from dynafs.cli.minio.mc.usage import SUPPORTED, Call, Unsupported, instead_of, parse
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, message_of
from dynafs.cli.terminal import err, out

READY_TRIES_MAX = 300
_IDENTITY = "This mc belongs to dynafs, and is not MinIO's client."
_POLICY = {"policy": ""}


def main(words: list[str]) -> int:
    """Run a command line, and return its exit code."""
    warnings.simplefilter("ignore", InsecureRequestWarning)
    try:
        call = parse(words)
        # As scripts expect, a target that fails does not hold back the next one.
        return max(_attempt(call, target) for target in _targets_of(call))
    except Unsupported as error:
        err.say(f"mc: {error}")
        err.say(f"{_IDENTITY} {SUPPORTED}")
        err.say(
            f"In the server's container, use {instead_of(words)}. MinIO's client works from a container of its own."
        )
        return EXIT_USAGE


def _targets_of(call: Call) -> list[str]:
    match call.command, call.arguments:
        case "mb" | "ls", [_, *_]:
            return call.arguments
        case "ready", [target]:
            return [target]
        case "anonymous set" | "policy set", [level, target] if level in LEVELS:
            return [target]
        case "alias set" | "config host add", [name, _, _, _] | [name, _, _, _, _]:
            return [name]
    raise Unsupported(f"write: mc {call.command} {_COMMANDS[call.command][1]}")


def _attempt(call: Call, target: str) -> int:
    try:
        confirmation = _COMMANDS[call.command][0](call, target)
    except BrokenPipeError:
        raise
    except (Failed, OSError) as error:
        err.say(f"mc: {call.command} {target}: {message_of(error) if isinstance(error, OSError) else error}")
        return EXIT_REFUSED
    if confirmation and not call.flags.keys() & {"quiet", "q"}:
        out.say(confirmation)
    return 0


def _store(call: Call, alias: Alias) -> Store:
    return Store(alias, is_insecure="insecure" in call.flags, region=call.flags.get("region", ""))


def _locate(call: Call, target: str, *, needs_bucket: bool) -> tuple[Store, str, str]:
    """Return the store, the bucket and the prefix of ALIAS/BUCKET/PREFIX."""
    name, _, path = target.partition("/")
    bucket, _, prefix = path.partition("/")
    alias = find_alias(name)
    if (not bucket and (needs_bucket or prefix)) or bucket in (".", ".."):
        raise Failed("name a bucket, as in ALIAS/BUCKET")
    return _store(call, alias), bucket, prefix


def _set_alias(call: Call, name: str) -> str:
    alias = checked_alias(*call.arguments[:4])
    # Older scripts give the signature version as a fifth argument.
    api = call.flags.get("api") or "".join(call.arguments[4:])
    if api.lower() not in ("", "s3v4", "s3v2"):
        raise Unsupported("the API is S3v4 or S3v2")
    # MinIO's client asks the store only for its API, so scripts that name one may run before the store has started.
    if not api:
        try:
            _store(call, alias).document("ListAllMyBucketsResult", "")
        except Failed as error:
            # A valid key may lack the permission to list buckets.
            if error.code != "AccessDenied":
                raise
    save_alias(name, alias)
    return f"The alias {name} stands for {alias.url}. {_IDENTITY}"


def _make_bucket(call: Call, target: str) -> str:
    store, bucket, folder = _locate(call, target, needs_bucket=True)
    is_new = not _exists(store, bucket) and _create(store, bucket, call.flags.get("region") or DEFAULT_REGION)
    if folder:
        store.request("PUT", f"{bucket}/{folder.removesuffix('/')}/")
    elif not is_new and not call.flags.keys() & {"p", "ignore-existing"}:
        raise Failed("the bucket exists already; --ignore-existing accepts that")
    return f"Made {target}." if is_new or folder else f"{target} exists already."


def _exists(store: Store, bucket: str) -> bool:
    """Unlike MinIO, dynafs and Amazon let the owner create a bucket again, but scripts tell a first start by that."""
    try:
        store.document("LocationConstraint", bucket, {"location": ""})
    except Failed as error:
        if error.code not in ("NoSuchBucket", "AccessDenied"):
            raise
        return False
    return True


def _create(store: Store, bucket: str, region: str) -> bool:
    """Return whether the bucket is new."""
    location = f"<LocationConstraint>{escape(region)}</LocationConstraint>"
    document = f"<CreateBucketConfiguration>{location}</CreateBucketConfiguration>"
    try:
        store.request("PUT", bucket, body=b"" if region == DEFAULT_REGION else document.encode())
    except Failed as error:
        if error.code not in ("BucketAlreadyOwnedByYou", "BucketAlreadyExists"):
            raise
        return False
    return True


def _set_access(call: Call, target: str) -> str:
    store, bucket, prefix = _locate(call, target, needs_bucket=True)
    level = call.arguments[0]
    try:
        policy = json.loads(store.request("GET", bucket, _POLICY))
    except Failed as error:
        if error.code != "NoSuchBucketPolicy":
            raise
        policy = {"Version": "2012-10-17", "Statement": []}
    except ValueError:
        raise Failed("the response is no policy; check the port") from None
    before = as_list(policy["Statement"])
    after = with_access(before, bucket, prefix, level)
    if after and after != before:
        store.request("PUT", bucket, _POLICY, json.dumps(policy | {"Statement": after}, separators=(",", ":")).encode())
    elif before and not after:
        store.request("DELETE", bucket, _POLICY)
    if not LEVELS[level] and any(map(is_public, after)):
        err.say(f"mc: other statements in the policy of {bucket} still allow requests without a key")
    return f"Anonymous access to {target} is set to {level}."


def _list(call: Call, target: str) -> str:
    for line in lines_of(*_locate(call, target, needs_bucket=False)):
        out.say(line)
    return ""


def _wait_until_ready(call: Call, target: str) -> str:
    # With a signature, the probe would be a read in the bucket `minio`.
    store = _store(call, Alias(find_alias(target.removesuffix("/")).url))
    for tries in range(READY_TRIES_MAX):
        try:
            store.request_once("GET", "minio/health/cluster")
        except Failed as error:
            # A store that has no such probe is ready once it answers as S3.
            if error.code not in ("AccessDenied", "NoSuchBucket", "NoSuchKey"):
                pause(tries, error)
                continue
        return f"The store at {store.alias.url} is ready."
    raise Failed(f"the store is not ready after {READY_TRIES_MAX} tries")


#: {command: (a function that handles one target and returns a confirmation, the arguments)}
_COMMANDS: dict[str, tuple[Callable[[Call, str], str], str]] = {
    **dict.fromkeys(("alias set", "config host add"), (_set_alias, "ALIAS URL KEY SECRET")),
    **dict.fromkeys(("anonymous set", "policy set"), (_set_access, f"{'|'.join(LEVELS)} ALIAS/BUCKET[/PREFIX]")),
    "mb": (_make_bucket, "ALIAS/BUCKET..."),
    "ls": (_list, "ALIAS[/BUCKET[/PREFIX]]..."),
    "ready": (_wait_until_ready, "ALIAS"),
}
