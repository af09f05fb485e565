"""`dynafs notify`: the rules that send a bucket's events to targets."""

from typing import Annotated

import typer

from dynafs.api.notifications import Notifications
from dynafs.cli.connection import Connection, connected
from dynafs.cli.events.options import (
    ALL_EVENTS,
    EventsOption,
    FolderArgument,
    SuffixOption,
    event_names,
    warn_of_wildcards,
)
from dynafs.cli.options import shared_options
from dynafs.cli.targets import BucketArgument
from dynafs.cli.terminal import err, out
from dynafs.core.access.targets import target_of_arn
from dynafs.core.files.notifications import NotificationRule, Rules, with_literal_stars
from dynafs.errors import NotFound

notify_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)
TargetArgument = Annotated[
    str,
    typer.Argument(
        metavar="TARGET", help="A name from `dynafs target list`.", parser=lambda text: target_of_arn(text) or text
    ),
]


@notify_app.command("list")
@connected
def list_rules(connection: Connection, bucket: BucketArgument) -> None:
    """Show the notification rules of a bucket."""
    connection.report(lambda client: client.notifications(bucket), _print_rules)


@notify_app.command()
@connected
def add(
    connection: Connection,
    folder: FolderArgument,
    target: TargetArgument,
    suffix: SuffixOption = "",
    events: EventsOption = ALL_EVENTS,
    rule_id: Annotated[str, typer.Option("--id", metavar="TEXT", help="Sent in each event as configurationId.")] = "",
) -> None:
    """Send the events of a bucket or prefix to a target."""
    bucket, _, prefix = folder.partition("/")
    warn_of_wildcards(prefix, suffix)
    rule = NotificationRule(target=target, events=event_names(events), prefix=prefix, suffix=suffix, id=rule_id)

    def added(rules: Rules) -> Rules:
        return rules if rule in rules else (*rules, rule)

    connection.report(lambda client: client.change_notifications(bucket, added), _print_rules)


@notify_app.command()
@connected
def remove(connection: Connection, folder: FolderArgument, target: TargetArgument, suffix: SuffixOption = "") -> None:
    """Remove the rules with exactly this prefix, suffix and target."""
    bucket, _, prefix = folder.partition("/")

    def removed(rules: Rules) -> Rules:
        named = NotificationRule(target=target, prefix=prefix, suffix=suffix)
        for rule in named, with_literal_stars(named):
            wanted = rule.target, rule.prefix, rule.suffix
            if (kept := tuple(one for one in rules if (one.target, one.prefix, one.suffix) != wanted)) != rules:
                return kept
        raise NotFound("rule", f"{prefix}*{suffix} -> {target}")

    connection.report(lambda client: client.change_notifications(bucket, removed), _print_rules)


def _print_rules(found: Notifications) -> None:
    for rule in found.rules:
        out.say(f"{rule.prefix}*{rule.suffix} -> {rule.target}  {','.join(rule.events)}  {rule.id}".rstrip())
    if any("\\*" in text for rule in found.rules for text in (rule.prefix, rule.suffix)):
        err.warn("\\* matches only a star in a path; to match any text, add that rule again with *")
    if not found.rules:
        out.say("no rules: events go to no target")
