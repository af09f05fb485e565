"""A real OpenID Connect provider for the console's nodes."""

import pytest_asyncio

from dynafs.api.oidc import RoleSpec
from dynafs.api.spec import BucketSpec, Spec
from dynafs.client import DynafsClient
from tests.support.oidc import HOME_POLICY, RealProvider


@pytest_asyncio.fixture(loop_scope="session")
async def provider(nodes, token):
    provider = RealProvider(f"{nodes.url('n1')}/ui/login/default")
    role = RoleSpec(match={"groups": ("staff",)}, policy=HOME_POLICY.replace(":::home", ":::people"))
    async with DynafsClient(nodes.url("n1"), token) as admin:
        await admin.apply_spec(
            Spec({"people": BucketSpec()}, providers={"default": provider.spec}, roles={"staff": role})
        )
        yield provider
        await admin.remove_provider("default")
        await admin.revoke_key("staff")


async def sign_on(page, user):
    await page.get_by_role("button", name="Use single sign-on").click()
    await page.locator("[name=user]").fill(user)
    await page.keyboard.press("Enter")
