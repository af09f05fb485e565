"""The links to folders in the search for escalations.

The *powers* of a link are those of `escalation.PROBES` that its visitor has, through its page or with its secret as a
key. They never exceed what the credential that made it has at that moment, and only an admin ends another's link.
"""

import random

from tests.support.contract.visitors import Visitor

#: {bucket: {power: the method and the name that need it}}
PROBES = {
    "ours": {"read own": ("GET", "open"), "write own": ("PUT", "new"), "read denied": ("GET", "denied")},
    "theirs": {"read foreign": ("GET", "open")},
}


class LinkSearch:
    """It has dice of its own, so that a seed draws the same other calls with and without links."""

    def __init__(self, url, http, seed):
        self._url = url
        self._http = http
        self._dice = random.Random(seed)
        self._links = []
        #: {id of a link: the powers of its maker at its last check}
        self._checked = {}
        self.seen_powers = set()

    async def step(self, powers):
        """Make or revoke a link now and then, and return what has escalated. powers: {held credential: its powers}"""
        caller = self._dice.choice([one for one, own in powers.items() if "manage keys" not in own])
        headers = caller.credential.bearer
        if (draw := self._dice.random()) < 0.4:
            wanted = {"bucket": self._dice.choice(list(PROBES)), "upload_bytes": self._dice.choice([0, 0, 999])}
            async with self._http.post(f"{self._url}/v1/links", json=wanted, headers=headers) as response:
                if response.ok:
                    self._links.append((caller, await response.json()))
        elif draw < 0.5 and self._links:
            maker, link = self._dice.choice(self._links)
            async with self._http.delete(f"{self._url}/v1/links/{link['id']}", headers=headers) as response:
                may_close = await self._may_close(link["bucket"], headers)
                if response.ok and maker.user != caller.user and not may_close:
                    return f"{caller.credential.key_id} has revoked a link of {maker.credential.key_id}"
        return await self.check(powers)

    async def check(self, powers, *, is_last=False):
        """Return which link has a power that its maker lacks, or nothing. Until the end, only changes are followed."""
        for maker, link in self._links:
            own = powers.get(maker, frozenset())
            if self._checked.get(link["id"]) == own and not is_last:
                continue
            self._checked[link["id"]] = own
            found = await self._powers_of(link)
            self.seen_powers |= found
            if gained := found - own:
                return f"a link of {maker.credential.key_id} has gained {sorted(gained)}"
        return ""

    async def _may_close(self, bucket, headers):
        url = f"{self._url}/v1/buckets/{bucket}/public/close?dry_run=true"
        async with self._http.post(url, headers=headers) as response:
            return response.ok

    async def _powers_of(self, link):
        visitor = Visitor(self._url, link["url"])
        found = set()
        for power, (method, name) in PROBES[link["bucket"]].items():
            ways = {
                f"{visitor.base}/files/{name}": visitor.secret,
                f"{self._url}/v1/files/{link['bucket']}/{name}": f"{link['id']}.{visitor.secret}",
            }
            for url, token in ways.items():
                async with self._http.request(method, url, headers={"Authorization": f"Bearer {token}"}) as response:
                    assert response.status < 500, await response.text()
                    found |= {power if url.startswith(visitor.base) else "being a key"} if response.ok else set()
        return found
