"""The cookie of the console."""

import time

import pytest

from dynafs.http.access.session import CookieSession, session_cookie, session_of, signing_key

pytestmark = pytest.mark.everyday

KEY, SECRET, NOW_MS = signing_key("a secret of a cluster"), "a secret of a key", 1_800_000_000_000
COOKIE = session_cookie("backup", SECRET, KEY, NOW_MS, is_secure=True).partition(";")[0]


@pytest.mark.parametrize("header", [COOKIE, f"a=b; {COOKIE}", f'{COOKIE}; a="b c"; d', f"a;{COOKIE};b"])
def test_session_is_found_among_cookies(header: str) -> None:
    found = session_of(header, KEY)
    assert isinstance(found, CookieSession)
    assert found.key_id == "backup"
    assert found.is_valid(SECRET, NOW_MS)
    assert not found.is_valid("another secret", NOW_MS)
    assert session_of(header, signing_key("another cluster")) is None


@pytest.mark.parametrize(
    "header", ["", "a=b", f"x{COOKIE}", f"{COOKIE}x", COOKIE.replace("backup", "admin"), "dynafs-session="]
)
def test_other_cookies_are_no_session(header: str) -> None:
    assert session_of(header, KEY) is None


@pytest.mark.parametrize("piece", ["\\", "\\1", "; dynafs-session", "dynafs-session=", " ", "; "])
def test_no_cookie_takes_long_to_read(piece: str) -> None:
    """Strangers can send it, and the node does nothing else meanwhile."""
    began_s = time.thread_time()
    assert session_of(f'dynafs-session="{piece * (16_000 // len(piece))}"', KEY) is None
    assert time.thread_time() - began_s < 0.2
