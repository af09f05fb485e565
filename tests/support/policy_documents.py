"""Policies for tests, about the bucket `demo`."""

import json

ARN = "arn:aws:s3:::"


def statement(effect="Allow", action="s3:GetObject", resource="demo/*", **others):
    """Return a statement for everyone. A field that is None is left out."""
    fields = {"Effect": effect, "Principal": "*", "Action": action, "Resource": ARN + resource, **others}
    return {name: value for name, value in fields.items() if value is not None}


def document(*statements):
    """Return the text of a bucket's policy."""
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def key_document(*statements):
    """Return the text of a key's policy."""
    return document(*({name: value for name, value in one.items() if name != "Principal"} for one in statements))
