"""Temporary credentials for contract tests, as boto3 gets them."""

import asyncio
from functools import cache
from typing import NamedTuple

import boto3
from botocore.config import Config

from dynafs.core.access.session import Terms

ROLE = {"RoleArn": "arn:aws:iam::123456789012:role/any", "RoleSessionName": "job-7"}


class Temporary(NamedTuple):
    key_id: str
    secret: str
    session_token: str | None

    @property
    def token(self) -> str:
        """For the native API."""
        return ".".join(filter(None, self))

    @property
    def bearer(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {self.token}"}


@cache
def boto(service: str, url: str, key_id: str, secret: str, token: str | None = None, **config: object):
    """Return a client that keeps no connection open, and leaves all validation to the node."""
    client = boto3.client(
        service,
        "us-east-1",
        endpoint_url=url,
        aws_access_key_id=key_id,
        aws_secret_access_key=secret,
        aws_session_token=token,
        config=Config(retries={"max_attempts": 0}, parameter_validation=False, **config),
    )
    client.meta.events.register("before-send", lambda request, **_: request.headers.update(Connection="close"))
    return client


async def assume(deployment, user, policy: str | None = None, **fields: object) -> Temporary:
    """Return a new session of a user."""
    sts = boto("sts", deployment.s3_url, user.key_id, user.secret, getattr(user, "session_token", None))
    fields = ROLE | fields | ({} if policy is None else {"Policy": policy})
    found = (await asyncio.to_thread(sts.assume_role, **fields))["Credentials"]
    return Temporary(found["AccessKeyId"], found["SecretAccessKey"], found["SessionToken"])


async def issued(deployment, user, policy: str | None = None) -> Temporary:
    """Like `assume`, without the time that boto3 takes."""
    services = deployment.cluster.nodes["n1"].services
    terms = Terms(expires_unix_ms=services.clock.wall_ms() // 1000 * 1000 + 900_000, policy=policy or "")
    key, secret, _ = services.sessions.issue([await services.access_keys.show(user.key_id)], terms)
    return Temporary(key.session.id, secret, key.token)
