"""Translates a bucket's event rules. A rule that is left out endangers no data, so it is only noted."""

from collections.abc import Callable, Collection

from dynafs.core.files.notifications import SETTING, EventFilter, Rules, check_rules, rules_setting
from dynafs.errors import DynafsError, RequestInvalid
from dynafs.http.s3.documents import Element, parse
from dynafs.http.s3.subresources.notification import rule_in
from dynafs.objects.catalog.bucket_settings import stored_setting


def event_rules_in(document: bytes, targets: Collection[str], note: Callable[[str], None]) -> Rules:
    """Return the rules that can be carried. targets: the names of the webhooks."""
    rules: Rules = ()
    try:
        elements = parse(document).children
    except DynafsError as error:
        note(f"its event rules are not carried: {error.message}")
        return ()
    for element in elements:
        name = f"its event rule for {element.get('Queue') or element.name}"
        if unsent := [one for one in element.all("Event") if _is_unsent(one)]:
            note(f"{name} loses {', '.join(one.text for one in unsent)}, which dynafs does not send")
            element.children = [one for one in element.children if one not in unsent]
        try:
            rule = rule_in(element)
            if rule.target not in targets:
                raise RequestInvalid(
                    "Queue", "neither MINIO_NOTIFY_WEBHOOK_* nor MinIO's settings turn that webhook on"
                )
            more = tuple(dict.fromkeys([*rules, rule]))
            check_rules(more)
            stored_setting(SETTING, rules_setting(more))  # raises if they are too large
            rules = more
        except DynafsError as error:
            note(f"{name} is not carried: {error.message}")
    return rules


def _is_unsent(event: Element) -> bool:
    named = EventFilter(events=(event.text.strip(),))
    return not named.overlaps(EventFilter())
