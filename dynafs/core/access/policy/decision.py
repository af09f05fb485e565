"""The answer to a request, and what gave it."""

from typing import Literal, NamedTuple

Source = Literal[
    "operator",
    "grant",
    "owner",
    "acl",
    "key_policy",
    "bucket_policy",
    "session",
    "account",
    "public_access_block",
    "public_file",
    "private_file",
    "old_version",
    "setting_acl",
    "default",
]
#: The sources by which a session's or a service account's own policy refuses a request. Nothing can overrule them.
LIMITS: tuple[Source, ...] = ("session", "account")


class Origin(NamedTuple):
    """One of the policies of a key that has several.

    subject: names the policy for people, with the group through which the key has it.
    only_denies: whether its Allows are left out, because that group is disabled.
    policy, group: the names in `subject`, if it is a named policy.
    """

    subject: str
    text: str
    from_minio: bool = False
    only_denies: bool = False
    policy: str = ""
    group: str = ""


class Decision(NamedTuple):
    """Whether a request is allowed, and what has decided that.

    statement: the index of the deciding statement, counted from 0.
    sid: the name of that statement.
    scope: the scope of the deciding grant. For a statement, it is the statement's bucket if the request names none. For
        a public file, it is the setting that suspends the file's ACL.
    origin: the policy of the deciding statement, if `source` does not tell.
    """

    is_allowed: bool
    source: Source
    statement: int | None = None
    sid: str = ""
    scope: str = ""
    origin: Origin | None = None

    @property
    def is_denied(self) -> bool:
        """Whether a Deny has decided, which nothing can overrule."""
        return not self.is_allowed and self.statement is not None and self.source != "public_access_block"

    @property
    def statement_name(self) -> str:
        """The deciding statement and its policy, for people."""
        statement = f"Statement[{self.statement}]" + (f" ({self.sid[:100]!r})" if self.sid else "")
        if self.origin:
            return f"{statement} of {self.origin.subject}"
        policy = f"the policy of bucket {self.scope}" if self.scope else "the bucket's policy"
        return {
            "key_policy": f"{statement} of the key's policy",
            "session": f"{statement} of the session policy",
            "account": "the service account's policy",
            "public_access_block": f"{statement} of the bucket's policy",
        }.get(self.source, f"{statement} of {policy}")

    @property
    def reason(self) -> str:
        """What decided, for people."""
        by_statement = f"{self.statement_name} {'allows' if self.is_allowed else 'denies'} it"
        if self.origin:
            return by_statement
        return {
            "operator": "operators may do this",
            "grant": f"the key's grant on {self.scope or 'the cluster'} allows it",
            "owner": "the key created the bucket",
            "acl": f"the public grant on {self.scope} allows it",
            "key_policy": by_statement,
            "bucket_policy": by_statement,
            "session": by_statement if self.is_denied else "the session may not do this",
            "account": by_statement if self.is_denied else "the service account's policy does not allow it",
            "public_access_block": f"RestrictPublicBuckets disables {self.statement_name}",
            "public_file": "the object's ACL is public-read" + (self.scope and f", but {self.scope} suspends that"),
            "private_file": "the object's ACL is private, so public grants and statements do not apply",
            "old_version": "public grants open no old versions in this bucket; a policy can allow s3:GetObjectVersion",
            "setting_acl": "public grants and statements do not allow setting the ACL of an object",
            "default": "every key may do this" if self.is_allowed else "no grant or policy allows it",
        }[self.source]
