"""Requests that botocore signs and that are sent byte for byte, so that tests can change them in between."""

import asyncio
from typing import NamedTuple
from urllib.parse import urlsplit

from botocore.auth import HmacV1Auth, HmacV1QueryAuth, S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.raw_http import Answer
from tests.support.s3.servers import DOMAIN, SECRET

SIGNERS = {"v4": S3SigV4Auth, "v4-query": S3SigV4QueryAuth, "v2": HmacV1Auth, "v2-query": HmacV1QueryAuth}


class Raw(NamedTuple):
    """A request. query: its fields, percent-encoded."""

    method: str
    path: str
    query: tuple[str, ...]
    headers: tuple[tuple[str, str], ...]
    body: bytes = b""

    @classmethod
    def of(cls, method, url, headers=(), body=b""):
        parts = urlsplit(url)
        query = tuple(parts.query.split("&")) if parts.query else ()
        return cls(method, parts.path, query, (("Host", parts.netloc), *headers), body)

    def with_header(self, name, *values):
        """Replace a header by one line for each value."""
        others = [one for one in self.headers if one[0].lower() != name.lower()]
        return self._replace(headers=(*others, *((name, value) for value in values)))

    def with_fields(self, *fields):
        return self._replace(query=(*self.query, *fields))

    def with_query_text(self, old, new):
        text = "&".join(self.query)
        assert old in text
        return self._replace(query=tuple(text.replace(old, new).split("&")))

    async def send(self, url):
        """Send it to the loopback port of a URL, in one piece and with keep-alive, as the fast path requires."""
        target = f"{self.path}?{'&'.join(self.query)}" if self.query else self.path
        lines = [f"{self.method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in self.headers)]
        if self.body or self.method in ("PUT", "POST"):
            lines.append(f"Content-Length: {len(self.body)}")
        reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(url).port)
        try:
            writer.write("\r\n".join([*lines, "\r\n"]).encode("utf-8", "surrogateescape") + self.body)
            status, *found = (await reader.readuntil(b"\r\n\r\n")).strip().split(b"\r\n")
            fields = [(name.decode().lower(), value) for name, _, value in (one.partition(b": ") for one in found)]
            body = await reader.readexactly(0 if self.method == "HEAD" else int(dict(fields).get("content-length", 0)))
            return Answer(int(status.split()[1]), fields, body)
        finally:
            writer.close()


def signed(scheme, method, target, headers=None, body=b"", bucket="", host=DOMAIN):
    """Return a signed request. bucket: named by the host."""
    url = f"http://{bucket}.{host}{target}" if bucket else f"http://{host}{target}"
    auth_path = f"/{bucket}{urlsplit(url).path}" if bucket else None
    request = AWSRequest(method, url, headers=headers, data=b"" if "query" in scheme else body, auth_path=auth_path)
    scope = ("s3", "eu-here-1") if scheme.startswith("v4") else ()
    SIGNERS[scheme](Credentials("tester", SECRET), *scope).add_auth(request)
    return Raw.of(method, request.url, () if scheme == "v2-query" else request.headers.items(), body)


def head_of(raw: Raw) -> bytes:
    target = f"{raw.path}?{'&'.join(raw.query)}" if raw.query else raw.path
    lines = [f"{raw.method} {target} HTTP/1.1", *map(": ".join, raw.headers), f"Content-Length: {len(raw.body)}"]
    return "\r\n".join([*lines, "\r\n"]).encode()
