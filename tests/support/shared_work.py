"""Results that each new node or S3 client in the tests' process would work out again."""

from functools import cache

from botocore.hooks import EventAliaser

import dynafs.node


def install():
    dynafs.node.place = cache(dynafs.node.place)
    # Each session and client looks up hundreds of names in the same constant table: a sixth of a short `mirror`.
    EventAliaser._alias_event_name = staticmethod(cache(EventAliaser(None)._alias_event_name))
