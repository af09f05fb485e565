"""Messages about lifecycle rules."""

from typing import ClassVar

from dynafs.wire.messages.message import Question, Stored


class ApplyRules(Question[Stored], frozen=True):
    """The rules of a bucket have changed: apply them soon. The reply does not wait for that."""

    since: ClassVar[int] = 9

    bucket: str
