"""Notification rules of any store. Pure.

Only rules for webhooks are carried. They name a webhook that each store's operator defines, whereas a queue or a
function of Amazon is the same one on both sides, and would get every event twice.
"""

from dynafs.core.access.targets import target_of_arn
from dynafs.mirror.s3.documents import Document, at, each

_QUEUE = "QueueConfiguration"


def for_webhooks(document: Document | None) -> Document | None:
    """Return only the rules that can be carried; None without any."""
    rules = [one for one in each(at(document, _QUEUE)) if target_of_arn(str(at(one, "Queue")))]
    return {_QUEUE: rules} if rules else None


def has_question_mark(document: Document) -> bool:
    """Return whether a filter has the one character that MinIO takes for a wildcard, and dynafs does not."""
    filters = (one for rule in each(document.get(_QUEUE)) for one in each(at(rule, "Filter", "S3Key", "FilterRule")))
    return any("?" in str(at(one, "Value")) for one in filters)


def meaning(document: Document) -> Document:
    """Return the rules without what stores fill in or respell: ids, regions and the names of filters."""
    rules = []
    for rule in each(document.get(_QUEUE)):
        arn = str(at(rule, "Queue"))
        given = each(at(rule, "Filter", "S3Key", "FilterRule"))
        filters = {str(at(one, "Name")).lower(): value for one in given if (value := at(one, "Value"))}
        rules.append({"Queue": target_of_arn(arn) or arn, "Event": at(rule, "Event"), "Filter": filters})
    return document | {_QUEUE: rules}
