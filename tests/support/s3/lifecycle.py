"""Setting lifecycle rules with boto3, and waiting for their deletes."""

from datetime import UTC, datetime
from typing import Any

from tests.support.waiting import until

BEFORE = datetime(2020, 1, 1, tzinfo=UTC)


async def put_rules(client, *rules: dict[str, Any]) -> None:
    await client.put_bucket_lifecycle_configuration(Bucket="own", LifecycleConfiguration={"Rules": [*rules]})


async def keys_after_deletion(client, *keys: str) -> list[str]:
    """Wait until these files are deleted; return the others."""

    async def listed() -> list[str]:
        return [one["Key"] for one in (await client.list_objects_v2(Bucket="own")).get("Contents", ())]

    async def are_deleted() -> bool:
        return set(keys).isdisjoint(await listed())

    await until(are_deleted)
    return await listed()
