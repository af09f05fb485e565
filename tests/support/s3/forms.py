"""Uploads by the form of a web page."""

from typing import Any

from aiohttp import ClientResponse, ClientSession, FormData


async def send(url: str, fields: dict[str, str], body: bytes = b"a picture", filename: str = "c\\cat.jpg") -> Any:
    """Send a form as a browser does; return its status, its header fields and its body."""
    form = FormData(quote_fields=False)
    for name, value in fields.items():
        form.add_field(name, value)
    form.add_field("file", body, filename=filename, content_type="image/jpeg")
    origin = {"Origin": "https://app.example.com"}
    async with ClientSession() as session, session.post(url, data=form, headers=origin, allow_redirects=False) as found:
        return _shown(found, await found.text())


def _shown(found: ClientResponse, text: str) -> tuple[int, Any, str]:
    return found.status, found.headers, text
