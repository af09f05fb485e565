"""The cookie of the console."""

import time

import pytest

from dynafs.http.access.session import CookieSession, mark_of, session_cookie, session_of, signing_key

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


def test_session_lasts_twelve_hours() -> None:
    found = session_of(COOKIE, KEY)
    end_ms = NOW_MS + 12 * 3_600_000
    assert found.is_valid(SECRET, end_ms - 1)
    assert not found.is_valid(SECRET, end_ms)


def test_cookie_of_another_key_than_the_console_logged_in_with_is_no_session() -> None:
    assert session_of(COOKIE, KEY, mark_of("backup")).key_id == "backup"
    assert session_of(COOKIE, KEY, mark_of("admin")) is None
