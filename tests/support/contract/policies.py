"""Policies for contract tests."""

import json
from contextlib import asynccontextmanager

import pytest

from tests.support.contract.deployment import Deployment
from tests.support.contract.write_requests import Refused


def statement(effect: str, action: str | list[str], resource: str, **condition: dict) -> dict:
    """Return a statement without a principal. condition: {operator: {key: values}}."""
    return {"Effect": effect, "Action": action, "Resource": f"arn:aws:s3:::{resource}", "Condition": condition}


def on_path(effect: str, action: str, bucket: str, path: str) -> dict:
    """Return a statement about files or, for a listing, about prefixes."""
    if action.startswith("s3:ListBucket"):
        return statement(effect, action, bucket, StringLike={"s3:prefix": path})
    return statement(effect, action, f"{bucket}/{path}")


def document(*statements: dict) -> str:
    """Return the text of a policy."""
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


@asynccontextmanager
async def bucket_policy(deployment: Deployment, bucket: str, *statements: dict, principal: object = "*"):
    """Give a bucket a policy during the block."""
    client = deployment.admin.client
    await client.set_bucket_policy(bucket, document(*({"Principal": principal, **one} for one in statements)))
    try:
        yield
    finally:
        await client.remove_bucket_policy(bucket)


async def refused(request, status: int = 403) -> None:
    """Assert that a request of `write_requests` fails with this status."""
    with pytest.raises(Refused, match=str(status)):
        await request
