"""Every subcommand of `dynafs`: its task, its line of `--help`, and where its code is.

Loading code takes longer than most requests, so a command's module is imported only when the command is used.
"""

import importlib
import sys
from collections.abc import Iterator, Mapping
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

import typer
from typer.core import TyperGroup

from dynafs.cli.output import EXIT_USAGE, fail

#: The end of a help text. The first line keeps the path from being wrapped.
MANUAL = f"\b\nThe manual: {Path(__file__).parents[1] / 'docs/README.md'}"


class Entry(NamedTuple):
    """A command or a group of commands in the command table.

    source: where it is defined, as MODULE:NAME below dynafs.cli. It names a function, or a `typer.Typer` with
        subcommands.
    """

    name: str
    source: str
    summary: str


TASKS = {
    "First steps": (
        Entry("serve", "nodes.commands:serve", "Run a node, or a whole machine, in the foreground."),
        Entry("credentials", "nodes.commands:credentials", "Print the addresses and secrets of a local node."),
        Entry("status", "operating.status:status", "Show whether the data is safe, and what to do next."),
        Entry("dev", "nodes.dev_command:dev", "Run a local cluster for development, until Ctrl-C."),
    ),
    "Objects": (
        Entry("ls", "files.listing:ls", "List buckets, or the objects in one."),
        Entry("find", "files.find:find", "Search for objects by name, size, time or tags."),
        Entry("put", "files.transfer:put", "Upload files."),
        Entry("get", "files.transfer:get", "Download an object or a folder."),
        Entry("cat", "files.transfer:cat", "Write objects to standard output."),
        Entry("cp", "files.copying:cp", "Copy objects within the cluster."),
        Entry("mv", "files.copying:mv", "Move or rename objects within the cluster."),
        Entry("rm", "files.removal:rm", "Delete objects."),
        Entry("sync", "files.sync:sync", "Make a folder equal to another, here or in the cluster."),
        Entry("stat", "files.listing:stat", "Show an object's version and metadata."),
        Entry("du", "files.folders:du", "Show how much is in each bucket or folder."),
        Entry("uploads", "files.incomplete_uploads:uploads", "List or abort incomplete multipart uploads."),
        Entry("tree", "files.folders:tree", "Show folders and objects as a tree."),
    ),
    "Buckets": (
        Entry("mb", "operating.buckets:mb", "Make a bucket."),
        Entry("rb", "operating.buckets:rb", "Delete buckets."),
        Entry("quota", "operating.buckets:quota", "Show how full buckets are and which grow, or limit one."),
        Entry("quorum", "operating.quorums:quorum", "Show or change a bucket's read and write quorums."),
        Entry("lifecycle", "operating.lifecycle:lifecycle", "Show or change the rules that delete old objects."),
        Entry("apply", "spec.commands:apply", "Create and update buckets and keys to match a file."),
        Entry("export", "spec.commands:export", "Write all buckets and keys as a file for `dynafs apply`."),
    ),
    "Events": (
        Entry("watch", "events.watch:watch", "Print the writes and deletes in a bucket as they happen."),
        Entry("trace", "trace.command:trace", "Follow the requests of clients, or show the busiest ones."),
        Entry("notify", "events.rules:notify_app", "Show and change which events a bucket sends to targets."),
        Entry("target", "events.targets:target_app", "Define and test the webhooks that receive events or the status."),
    ),
    "History and backup": (
        Entry("versioning", "history.versioning:versioning", "Show or change whether a bucket keeps old versions."),
        Entry("restore", "history.restore:restore", "Bring a bucket, folder or object back to an earlier time."),
        Entry("trash", "history.trash:trash", "Show, change or empty the trash of a bucket."),
        Entry("mirror", "mirror.command:mirror", "Copy between S3 endpoints, with history and settings."),
        Entry("object-lock", "history.versioning:object_lock", "Show or turn on Object Lock for a bucket."),
        Entry("retention", "history.locks:retention", "Show or set until when a version cannot be removed."),
        Entry("legal-hold", "history.locks:legal_hold", "Show, place or lift a legal hold on a version."),
    ),
    "Access": (
        Entry("key", "operating.key_group:key_app", "Make and change access keys."),
        Entry("group", "teams.groups:group_app", "Give the same named policies to several keys."),
        Entry("named-policy", "teams.policies:named_policy_app", "Define the policies that keys and groups share."),
        Entry("account", "teams.accounts:account_app", "Make and change service accounts, which end with their user."),
        Entry("audit", "operating.audit:audit", "Search who changed, deleted or read what, on all nodes."),
        Entry("oidc", "operating.oidc:oidc_app", "Set up single sign-on: providers and roles."),
        Entry("policy", "policies.commands:bucket_policy_app", "Show and change the access policy of a bucket."),
        Entry("who", "policies.who:who", "List everyone who can read, write or delete in a bucket or folder."),
        Entry("public", "policies.public:public_app", "List and close what requests without a key may do."),
        Entry("acl", "policies.acls:acl", "Make single objects private or public."),
        Entry("share", "files.share:share", "Print a link to an object or a folder that works without a key."),
    ),
    "Running nodes": (
        Entry("minio", "minio.server.command:minio_app", "Run a node in place of MinIO, also on its old volume."),
        Entry("join-token", "operating.join_token:join_token", "Print a single-use token for `dynafs serve --join`."),
        Entry("config", "inspection.config:config_app", "Show or check the settings of nodes."),
        Entry("logs", "inspection.logs:logs", "Show the recent log events of all nodes."),
        Entry("encryption", "operating.encryption:encryption_app", "Encrypt objects at rest; rotate the master key."),
        Entry("ring", "operating.ring:ring_app", "Show and change the ring, which assigns data to nodes."),
        Entry("node", "operating.maintenance:node_app", "Take a node out of service, and back."),
        Entry("machine", "operating.machines:machine_app", "Drain or restart a machine, or replace a disk."),
        Entry("cluster", "operating.maintenance:cluster_app", "Maintain all nodes."),
    ),
    "Checks and repair": (
        Entry("space", "operating.space:space_app", "Show what takes the space of the disks, and free it."),
        Entry("census", "operating.census:census", "Count the good replicas of all data."),
        Entry("lost", "operating.lost:lost", "List the objects whose contents no node has intact."),
        Entry("explain", "operating.explain:explain", "Show which nodes hold an object's replicas, and their state."),
        Entry("jobs", "operating.jobs:jobs", "Show, start or limit the background jobs of a node."),
        Entry("scrub", "operating.jobs:scrub", "Verify all data on a node, and replace damaged replicas."),
        Entry("hints", "operating.jobs:hints", "Show hinted handoff: writes kept for nodes that were down."),
        Entry("storage", "operating.storage:storage_app", "Repair or export the data directories of stopped nodes."),
        Entry("attach", "attach:attach", "Open a Python prompt inside a running node."),
    ),
    "Scripts": (
        Entry("lock", "lock:lock", "Run a command while no other client holds the same lock."),
        Entry("outcome", "files.listing:outcome", "Show what became of a write that failed or was cut off."),
    ),
}
ENTRIES = {entry.name: entry for entries in TASKS.values() for entry in entries}
#: The commands of `--help`. Where several answer one question, this has the one that we recommend.
EVERYDAY = frozenset({
    "serve", "credentials", "status", "dev", "ls", "put", "get", "cp", "mv", "rm", "sync", "du", "mb", "rb", "quorum",
    "lifecycle", "versioning", "restore", "trash", "key", "share", "join-token", "logs", "ring", "space", "explain",
    "scrub", "hints", "audit", "find",
})  # fmt: skip
#: Set in a context's `meta` by `--help-all`.
LISTS_ALL = "dynafs.lists_all"
#: {command: subcommands in the order of their use}. Typer would list one that has subcommands itself last.
_LISTED_FIRST = {"ring": ("stage", "plan", "commit", "transfers", "status", "check")}
#: These commands and their subcommands run a node or use its disks. All others only talk to a cluster.
LINUX_ONLY = ("serve", "minio", "dev", "config check", "credentials", "storage", "attach", "machine init-disk")


def load(name: str) -> Any:
    """Import a command; return its function or its `typer.Typer`."""
    module, _, attribute = ENTRIES[name].source.partition(":")
    return getattr(importlib.import_module(f"dynafs.cli.{module}"), attribute)


class _Commands(Mapping[str, Any]):
    """{name: command of click}; each is built at its first use."""

    def __init__(self) -> None:
        self._built: dict[str, Any] = {}

    def __getitem__(self, name: str) -> Any:
        if name not in self._built:
            self._built[name] = _build(ENTRIES[name])
        return self._built[name]

    def __iter__(self) -> Iterator[str]:
        return iter(ENTRIES)

    def __len__(self) -> int:
        return len(ENTRIES)


def _build(entry: Entry) -> Any:
    parent = typer.Typer(rich_markup_mode=None)
    found = load(entry.name)
    if isinstance(found, typer.Typer):
        parent.add_typer(found, name=entry.name, help=entry.summary)
    else:
        parent.command(entry.name, short_help=entry.summary)(found)
    command: Any = typer.main.get_group(parent).commands[entry.name]
    _keep_summaries_whole(command)
    _disable_node_commands(command, entry.name)
    if first := _LISTED_FIRST.get(entry.name):
        command.commands = {name: command.commands[name] for name in first} | command.commands
    return command


def _keep_summaries_whole(command: Any) -> None:
    """Click cuts a subcommand's first sentence off at the end of the line, but wraps a `short_help`."""
    for below in getattr(command, "commands", {}).values():
        below.short_help = below.get_short_help_str(limit=sys.maxsize)
        _keep_summaries_whole(below)


def _disable_node_commands(command: Any, words: str) -> None:
    """Make a node's commands refuse to run where no node can. They keep their help."""
    if hasattr(command, "commands"):
        for name, below in command.commands.items():
            _disable_node_commands(below, f"{words} {name}")
    elif words in LINUX_ONLY or words.split(maxsplit=1)[0] in LINUX_ONLY:
        if sys.platform != "linux":
            command.callback = partial(_refuse_system, words)
        elif find_spec("rocksdict") is None:
            command.callback = partial(_refuse_python, words)


def _refuse_python(words: str, /, **_: object) -> NoReturn:
    fail(
        f"`dynafs {words}` needs the package rocksdict, which this Python {sys.version.split()[0]} lacks; "
        "for a node, install dynafs with Python 3.14",
        EXIT_USAGE,
    )


def _refuse_system(words: str, /, **_: object) -> NoReturn:
    system = {"darwin": "macOS", "win32": "Windows"}.get(sys.platform, sys.platform)
    fail(
        f"`dynafs {words}` needs Linux, because nodes do not run on {system}; "
        "run it on the node's machine, in a container or in a virtual machine",
        EXIT_USAGE,
    )


class TableGroup(TyperGroup):
    """The commands of the table."""

    def __init__(self, **settings: Any) -> None:
        settings["commands"] = _Commands()
        super().__init__(**settings)

    def list_commands(self, ctx: Any) -> list[str]:  # noqa: ARG002
        """Return the names, without loading a command."""
        return list(ENTRIES)

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """List the everyday commands, or all, by task."""
        listed = ENTRIES.keys() if ctx.meta.get(LISTS_ALL) else EVERYDAY
        width = max(map(len, listed))
        for task, entries in TASKS.items():
            if rows := [(entry.name.ljust(width), entry.summary) for entry in entries if entry.name in listed]:
                with formatter.section(task):
                    formatter.write_dl(rows)
        if more := len(ENTRIES) - len(listed):
            formatter.write(f"\n`dynafs --help-all` lists {more} more commands.\n")
