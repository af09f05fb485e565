"""Calls of webhooks."""

from collections.abc import Mapping
from typing import Protocol


class Webhooks(Protocol):
    """Sends JSON to servers outside the cluster."""

    async def post(self, url: str, headers: Mapping[str, str], body: bytes) -> str:
        """Return why the server has not accepted the body, empty if it has. It returns within a time limit, follows no
        redirect, and its result shows nothing of the URL, the headers or the response's text."""
        ...
