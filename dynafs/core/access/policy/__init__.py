"""Policies in Amazon's JSON, on buckets and on keys.

Problem: grants cannot deny, and cannot depend on the request. Users of S3 and MinIO already have policies that do.

Rule: `parser` compiles a document and refuses whatever it does not understand, since an ignored condition would widen
an Allow. `evaluation.evaluate` alone combines policies with grants. Matching has three results: None stands for a path
or value that a later step of the request authorizes. Until then an Allow passes and a Deny waits.

Alternatives: translating policies to another engine's language would leave the parser, which is most of the code.

Tested by examples and properties in tests/core/access/policy.
"""

from dynafs.core.access.policy.action_names import S3_ACTIONS, actions_named
from dynafs.core.access.policy.condition_keys import NO_CONTEXT, RequestContext, context_of
from dynafs.core.access.policy.decision import Decision
from dynafs.core.access.policy.parser import parse_policy
from dynafs.core.access.policy.statements import Policy

__all__ = [
    "NO_CONTEXT",
    "S3_ACTIONS",
    "Decision",
    "Policy",
    "RequestContext",
    "actions_named",
    "context_of",
    "parse_policy",
]
