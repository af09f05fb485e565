"""What a page of the console shows of its account, and what goes wrong in it."""

from typing import Any


class Watch:
    """What went wrong in a page: errors of its scripts and its console, requests that left the node."""

    def __init__(self, page: Any, url: str) -> None:
        self.problems: list[str] = []
        self.expected: tuple[str, ...] = ()
        page.on("pageerror", lambda error: self.problems.append(f"script: {error}"))
        page.on("console", lambda one: one.type in ("error", "warning") and self.problems.append(one.text))
        page.on("request", lambda one: self._see(one.url, url))
        page.on("dialog", lambda one: self.problems.append(f"dialog: {one.message}"))

    def _see(self, address: str, url: str) -> None:
        if not address.startswith((f"{url}/", "blob:", "data:")):
            self.problems.append(f"request to {address}")

    def unexpected(self) -> list[str]:
        """Return the problems that the test did not announce in `expected`."""
        return [one for one in self.problems if not any(text in one for text in self.expected)]


async def shown_account(page):
    """Return who the console says is logged in, "" at the login."""
    found = page.locator(".account > span, .login")
    await found.wait_for()
    return "" if await page.locator(".login").count() else await found.inner_text()
