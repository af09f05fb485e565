"""Advice is safe to paste: a command that removes data only counts or asks, and the advice says that it is final.

This reads every message in the source and the console, and every page of the manual.
"""

import ast
import re
from functools import cache
from typing import NamedTuple

import pytest
import typer

from dynafs.cli.main import app
from tests.support.operating.advice import PACKAGE, texts_in


class Removal(NamedTuple):
    """Patterns for the arguments with which a command removes data, and with which it then asks.

    warns: it prints what is lost before it asks, so the advice need not.
    """

    removes: str
    asks: str = ""
    warns: bool = False


NEVER = "(?!)"
REMOVALS = {
    "rm": Removal(r"(^| )[^- ]", asks=r"(^| )-r\b|--recursive|--all-versions"),
    "uploads": Removal("--abort"),
    "lifecycle": Removal(r"--(expire-days|noncurrent-days|keep-noncurrent|abort-uploads-days) (?!none)|--now"),
    "versioning": Removal(r"--keep (?!forever)|--now"),
    "jobs": Removal("--start lifecycle", asks=NEVER),
    "sync": Removal("--delete", asks=NEVER),
    "mirror": Removal("--delete|--overwrite", asks=NEVER),
    "target remove": Removal("--force", asks=NEVER),
    "apply": Removal("--prune", warns=True),
    "trash": Removal("--empty|--keep off", warns=True),
    "lost": Removal("--accept", warns=True),
    "space orphans": Removal("--free", warns=True),
    "space reclaim": Removal("--empty-trash", warns=True),
    "encryption give-up": Removal("", warns=True),
    "minio remove": Removal("", warns=True),
    "ring recover": Removal("", warns=True),
    "ring choose": Removal("", warns=True),
    "storage rebuild-index": Removal("--from-scratch", warns=True),
    "storage restore-index": Removal("", warns=True),
}
#: They have one of the `SAFEGUARDS`, but remove no objects, versions or events.
KEEP_DATA = {
    "restore", "object-lock", "retention", "key revoke", "key import-minio", "oidc remove", "public close",
    "ring commit", "ring cancel", "ring expel", "machine restart", "cluster restart", "minio import",
    "group delete", "named-policy delete", "account revoke", "node restart",
}  # fmt: skip
SAFEGUARDS = {"--yes", "--dry-run", "--force", "--delete", "--prune", "--now"}
FINAL = re.compile(r"permanently|cannot\s+be\s+undone|is\s+final")
#: Advice that names only an option of the command that has just run.
OPTION_ADVICE = re.compile(r"(add|use) --(abort|delete|overwrite|force)\b|; --(delete|overwrite|force) ")
COMMAND = re.compile(r"\bdynafs (?:--\S+ \S+ )*([a-z][^`\n();,|&#]*)")


@cache
def options_by_command():
    found, pending = {}, [("", typer.main.get_command(app))]
    for name, command in pending:
        found[name] = {flag for one in command.params for flag in (*one.opts, *one.secondary_opts)}
        pending += [(f"{name} {word}".strip(), command.commands[word]) for word in getattr(command, "commands", ())]
    return found


def commands_in(text):
    """Yield the name and the arguments of each."""
    for line in COMMAND.findall(text):
        names = [name for name in options_by_command() if name and f"{line} ".startswith(f"{name} ")]
        if name := max(names, key=len, default=""):
            yield name, line.removeprefix(name).strip()


def faults_in(text):
    """A dry run stands for a question only in an earlier paragraph: a block is pasted as a whole."""
    previews = {}
    for number, paragraph in enumerate(text.split("\n\n")):
        for name, arguments in commands_in(paragraph):
            removal = REMOVALS.get(name)
            if removal is None or not re.search(removal.removes, arguments):
                continue
            asks = re.search(removal.asks, arguments) and not {"--yes", "-y"} & set(arguments.split())
            if "--dry-run" in arguments:
                previews.setdefault(name, number)
            elif not asks and previews.get(name, number) == number:
                yield f"`{name} {arguments}` neither asks nor follows its --dry-run"
            if not removal.warns and not FINAL.search(text):
                yield f'`{name} {arguments}` lacks "permanently"'


@cache
def messages():
    found = []
    for path in PACKAGE.rglob("*.py"):
        if not path.is_relative_to(PACKAGE / "sim") and re.search("dynafs [a-z]|--[a-z]", source := path.read_text()):
            found += [(path, text) for text in texts_in(ast.parse(source))]
    for path in PACKAGE.rglob("*.js"):
        lines = (line for line in path.read_text().splitlines() if not line.lstrip().startswith(("/", "*")))
        found += [(path, line.replace('"', "`")) for line in lines]
    return [(path.relative_to(PACKAGE), text) for path, text in found]


def test_messages_advise_no_blind_removal():
    assert [f"{path}: {fault}" for path, text in messages() for fault in faults_in(text)] == []


def test_messages_that_advise_a_removing_option_say_that_it_is_final():
    assert [
        f"{path}: {text}" for path, text in messages() if OPTION_ADVICE.search(text) and not FINAL.search(text)
    ] == []


def test_messages_advise_only_options_that_exist():
    unknown = [
        f"{path}: {name} {option}"
        for path, text in messages()
        for name, arguments in commands_in(text)
        for option in re.findall(r"--[a-z-]+", arguments)
        if option not in {"--help", *options_by_command()[name]}
    ]
    assert unknown == []


def test_the_manual_advises_no_blind_removal():
    """Each section stands for itself, since links lead into the middle of a page."""
    pages = [PACKAGE.parent / "README.md", *PACKAGE.glob("docs/**/*.md")]
    sections = [
        (path.relative_to(PACKAGE.parent), section)
        for path in pages
        if path.name not in ("commands.md", "upgrade-notes.md", "older-upgrade-notes.md")
        for section in re.split(r"\n##+ ", path.read_text())
    ]
    assert [f"{path}: {fault}" for path, text in sections for fault in faults_in(text)] == []


def test_a_new_command_with_a_safeguard_is_classified():
    guarded = {name for name, options in options_by_command().items() if options & SAFEGUARDS}
    assert guarded - REMOVALS.keys() - KEEP_DATA == set()
    assert [
        name for name, one in REMOVALS.items() if one.asks != NEVER and "--yes" not in options_by_command()[name]
    ] == []


@pytest.mark.parametrize(
    "advice",
    [
        "run `dynafs lifecycle work --keep-noncurrent 1`",
        "`dynafs --url U rm -r work --yes` frees it permanently",
        "permanently: dynafs rm work/a --version-id 1",
        "permanently:\ndynafs sync . work/ --delete --dry-run\ndynafs sync . work/ --delete",
    ],
)
def test_unsafe_advice_is_recognized(advice):
    assert list(faults_in(advice))
