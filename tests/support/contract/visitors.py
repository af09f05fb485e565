"""The visitor of a link to a folder, who sends the requests of its page."""

import json
from typing import NamedTuple
from urllib.parse import quote

from aiohttp import ClientSession
from yarl import URL


class Reply(NamedTuple):
    status: int
    body: bytes
    headers: dict

    @property
    def json(self):
        return json.loads(self.body)


class Visitor:
    """url: of a node. link: its path with the secret, as the API returns it."""

    def __init__(self, url: str, link: str) -> None:
        path, _, self.secret = link.partition("#")
        self.base = url + path

    async def send(self, method, path, *, headers=None, **options) -> Reply:
        headers = {"Authorization": f"Bearer {self.secret}", **(headers or {})}
        headers = {name: value for name, value in headers.items() if value is not None}
        url = URL(f"{self.base}/{path}", encoded=True)
        async with ClientSession() as http, http.request(method, url, headers=headers, **options) as response:
            return Reply(response.status, await response.read(), response.headers)

    async def open(self) -> int:
        return (await self.send("POST", "visit")).status

    async def get(self, name, **options) -> Reply:
        return await self.send("GET", f"files/{quote(name, safe='')}", **options)

    async def put(self, name, data, **options) -> Reply:
        return await self.send("PUT", f"files/{quote(name, safe='')}", data=data, **options)

    async def names(self, folder="") -> list[str]:
        found, cursor = [], ""
        while cursor is not None:
            page = (await self.send("GET", f"list?folder={quote(folder)}&cursor={quote(cursor)}")).json
            found += [*page["folders"], *(one["name"] for one in page["files"])]
            cursor = page["cursor"]
        return found
