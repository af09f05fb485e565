"""The last release without groups exports a store that has some."""

import tomllib

from tests.support.cli.specs import TOKEN, store, workplace
from tests.support.releases import release, run_released

__all__ = ["store", "workplace"]

TEAM = """
groups.staff = { members = ["member"], policies = ["readonly"] }
[keys]
member = {}
attached.policies = ["readwrite"]
disabled = { disabled = true, rights = ["operate"] }
parent = { self_service = true, rights = ["inspect"] }
account.parent = "parent"
"""


async def test_its_export_says_what_it_omits_and_prunes_none_of_that(store, tmp_path):
    async def old(*words, text=""):
        source = release("df8fcf46", tmp_path)
        return await run_released(source, *words, "--url", store.nodes.url(), "--token", TOKEN, text=text)

    await store.apply(TEAM, "--generate-secrets", "secrets")
    before = await store.run("export")
    text = await old("export")
    keys = tomllib.loads(text)["keys"]
    assert "4 of the keys need a client of 1.2.0" in keys.pop("(omitted keys)")["name"]
    assert keys == {"parent": {"rights": ["inspect"]}}
    assert "no changes" in await old("apply", "-f", "-", "--prune", "--yes", text=text)
    assert "lacks some keys" in await store.apply(text, "--prune", "--yes")
    assert await store.run("export") == before
