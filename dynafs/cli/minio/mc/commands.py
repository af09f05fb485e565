"""The steps before the client runs, and the few commands that need more than another spelling."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

from dynafs.cli.minio.mc import aliases
from dynafs.cli.minio.mc.spelling import Call, parse
from dynafs.cli.minio.mc.waiting import URL, wait_for_store, wait_until_ready

#: The script `mc` sets these: MinIO's client, and the address of the node in this container.
CLIENT_VARIABLE = "DYNAFS_MC_CLIENT"
NODE_VARIABLE = "DYNAFS_MC_NODE_URL"
_FOLDER_VARIABLE = "MC_CONFIG_DIR"


def main(words: list[str]) -> NoReturn:
    """Run a command line. Raises OSError."""
    call = parse(words)
    folder = Path(call.value("config-dir", "C") or os.environ[_FOLDER_VARIABLE])
    os.environ[_FOLDER_VARIABLE] = str(folder)
    is_about_aliases = (call.command.split() + call.arguments)[:1] == ["alias"]
    if not is_about_aliases and "local" not in aliases.addresses(folder):
        os.environ["MC_HOST_local"] = os.environ.get(NODE_VARIABLE) or "http://localhost:9000"  # noqa: SIM112
    known = {} if is_about_aliases else aliases.addresses(folder)
    urls = _stores_in(call, known)
    if call.command == "ready" and urls and all(name in ("insecure", "quiet", "q") for name, _ in call.flags):
        _report_readiness(urls[0])
    for url in urls:
        wait_for_store(url)
    aliases.prepare(folder, keeps_lock=is_about_aliases)
    match call.command:
        case "mb" if not call.has("p", "ignore-existing"):
            _make_new_buckets(call, known)
        case "ls":
            # The client takes an alias that was never set for the beginning of a file's name, and succeeds.
            call.arguments[:] = [one if "/" in one or os.path.lexists(one) else f"{one}/" for one in call.arguments]
        case "admin policy set" if call.has("user", "group"):
            _replace_policies(call)
        case "admin service restart" if not _has_terminal():
            call.flags.append(("json", None))
    # Python ignores this signal, and the client would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    client = os.environ[CLIENT_VARIABLE]
    os.execv(client, [client, *(call.words() if call.command else words)])  # noqa: S606


def _stores_in(call: Call, known: dict[str, str]) -> list[str]:
    """Return the addresses to which the client is going to send requests."""
    # Scripts that name an API may run before the store has started, since the client then does not ask it.
    if call.command == "alias set" and not call.has("api"):
        urls = call.arguments[1:2]
    else:
        # A later word without a slash is more likely a user or a secret than an alias.
        targets = [word for word in call.arguments if word.partition("/")[0] in known]
        urls = [known[word.partition("/")[0]] for word in targets if word == targets[0] or "/" in word]
    return list(filter(URL.fullmatch, dict.fromkeys(urls)))


def _report_readiness(url: str) -> NoReturn:
    """The client would wait without end, also for a store that lacks MinIO's probe."""
    if not wait_until_ready(url):
        sys.exit(f"mc: the store at {url} has not become ready")
    sys.stdout.write(f"The store at {url} is ready.\n")
    sys.exit(0)


def _make_new_buckets(call: Call, known: dict[str, str]) -> None:
    """Unlike MinIO, dynafs and Amazon let the owner create a bucket again, but scripts tell a first start by that."""
    existing = []
    for target in call.arguments:
        alias, _, bucket = target.removesuffix("/").partition("/")
        if alias in known and bucket and "/" not in bucket:
            # Under a prefix that nobody uses, a large bucket is listed as fast as an empty one.
            listing = _ask(call, "ls", f"{alias}/{bucket}/.dynafs-mc/")
            existing += [] if listing.returncode else [target]
    if not existing:
        return
    if others := [target for target in call.arguments if target not in existing]:
        _run(call._replace(arguments=others))
    sys.exit(f"mc: you already own the bucket {', '.join(existing)}; it exists, which --ignore-existing accepts")


def _replace_policies(call: Call) -> NoReturn:
    """`attach` alone would leave a user the permissions that the script means to take away."""
    alias, *wanted = call.arguments
    kind = "user" if call.has("user") else "group"
    before = _ask(call, f"admin {kind} info", alias, call.value(kind) or "")
    if before.returncode:
        sys.exit(f"mc: cannot read the policies of the {kind}: {(before.stdout + before.stderr).strip()}")
    held = json.loads(before.stdout).get("policyName" if kind == "user" else "groupPolicy", "").split(",")
    for verb, policies in (("attach", set(wanted) - set(held)), ("detach", set(held) - {"", *wanted})):
        if policies and (code := _run(Call(f"admin policy {verb}", [alias, *sorted(policies)], call.flags))):
            sys.exit(code)
    sys.exit(0)


def _run(call: Call) -> int:
    return subprocess.call([os.environ[CLIENT_VARIABLE], *call.words()])  # noqa: S603


def _ask(call: Call, command: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run another command, which reaches the store as the call does, and keep its JSON."""
    flags = [flag for flag in call.flags if flag[0] in ("insecure", "resolve")]
    words = Call(command, list(arguments), [*flags, ("json", None)]).words()
    return subprocess.run([os.environ[CLIENT_VARIABLE], *words], capture_output=True, text=True, check=False)  # noqa: S603


def _has_terminal() -> bool:
    """Without one, the client cannot show its progress, and fails."""
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY))
    except OSError:
        return False
    return True
