"""A cluster with a provider, as its operator, programs and browsers use it."""

import asyncio
from contextlib import closing

import boto3
import pytest
from aiohttp import ClientSession, CookieJar
from botocore.config import Config
from botocore.exceptions import ClientError
from yarl import URL

from tests.support.cli.in_process import dynafs
from tests.support.s3.servers import TOKEN


class Site:
    """A cluster and its provider."""

    def __init__(self, nodes, provider):
        self.nodes, self.provider, self.admin = nodes, provider, nodes.admin.client

    async def run(self, *arguments) -> str:
        code, out, err = await dynafs(*arguments, "--token", TOKEN, url=self.nodes.url)
        assert code == 0, out + err
        return out

    async def assume(self, token, role="any", **fields) -> dict:
        once = Config(retries={"total_max_attempts": 1})
        unused = {"aws_access_key_id": "unused", "aws_secret_access_key": "unused"}  # so that boto3 looks for none
        with closing(boto3.client("sts", "us-east-1", endpoint_url=self.nodes.s3_url, config=once, **unused)) as sts:
            fields |= {"RoleArn": f"arn:aws:iam:::role/{role}", "RoleSessionName": "test", "WebIdentityToken": token}
            return (await asyncio.to_thread(sts.assume_role_with_web_identity, **fields))["Credentials"]

    async def session(self, role="any", **claims) -> dict:
        return await self.assume(self.provider.signed(**claims), role)

    async def refusal(self, token, role="any") -> str:
        with pytest.raises(ClientError) as caught:
            await self.assume(token, role)
        return caught.value.response["Error"]["Code"]

    async def status(self, session, path, method="GET") -> int:
        return (await self.ask(session, f"/v1/files/{path}", method))[0]

    async def ask(self, session, path, method="GET", **options) -> tuple[int, str]:
        headers = {"Authorization": "Bearer {AccessKeyId}.{SecretAccessKey}.{SessionToken}".format(**session)}
        async with ClientSession(self.nodes.url, headers=headers) as http:
            response = await http.request(method, path, **options)
            return response.status, await response.text()


def browser_at(url: str) -> ClientSession:
    """Return a client that names one address to every node, like a browser behind a load balancer."""
    headers = {"Origin": url, "Host": URL(url).authority, "X-Dynafs-Console": "1"}
    return ClientSession(headers=headers, cookie_jar=CookieJar(unsafe=True))
