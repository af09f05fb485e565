"""Subscribing to events, as a listener or by notification rules."""

import asyncio

import pytest

from dynafs.client import DynafsClient
from dynafs.core.files.notifications import CREATED
from dynafs.errors import ServerRefused
from tests.support.s3.servers import TOKEN


def client_of(deployment, node):
    return DynafsClient(deployment.cluster.url(node), TOKEN, is_ring_aware=False)


async def take(events, count):
    async with asyncio.timeout(30):
        return [await anext(events) for _ in range(count)]


async def status_of(watch):
    with pytest.raises(ServerRefused) as caught:
        async with watch:
            pass
    return caught.value.status


def queue(arn, *filters, **fields):
    rules = [{"Name": name, "Value": value} for name, value in filters]
    return {"QueueArn": arn, "Events": [CREATED], "Filter": {"Key": {"FilterRules": rules}}, **fields}


def put_rules(user, bucket, *queues, **others):
    given = {"QueueConfigurations": queues, **others}
    return user.s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=given)
