"""Policies allow the requests that they allowed in 0.2.0."""

import pytest
from aiohttp import ClientSession

from dynafs.client import NotificationRule
from tests.support.contract.deployment import deploy
from tests.support.contract.policies import document, statement
from tests.support.contract.receiver import receiver
from tools.bench.s3_requests import Signer


@pytest.mark.parametrize(("feature", "with_rules"), [("Website", [403, 403]), ("Notification", [200, 204])])
async def test_notifications_count_as_always_off_until_a_bucket_has_rules(tmp_path, feature, with_rules):
    async with deploy(tmp_path, 1) as site, receiver() as hook, ClientSession() as http:
        bucket, admin = await site.bucket(), site.admin.client
        actions = [f"s3:GetBucket{feature}", f"s3:PutBucket{feature}"]
        user = await site.user({}, policy=document(statement("Allow", actions, bucket)))
        signer = Signer(user.key_id, user.secret, is_presigned=True)

        async def statuses(subresource):
            found = []
            for method in ("GET", "DELETE"):
                async with http.request(method, signer.sign(method, f"{site.s3_url}/{bucket}?{subresource}")[0]) as one:
                    found.append(one.status)
            return found

        assert await statuses("notification") == await statuses("logging") == [200, 204]
        await admin.set_target("app", hook.url)
        await admin.set_notifications(bucket, [NotificationRule(target="app")])
        assert await statuses("notification") == with_rules
        assert await statuses("website") == [404, 204]
        await site.admin.s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "a"}})
        assert await statuses("website") == [200 if feature == "Website" else 403, 403]
