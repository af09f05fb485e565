"""Credentials, sealed secrets and signed URLs."""

import base64
from urllib.parse import parse_qsl, unquote

import pytest

from dynafs.core.access import Credential, SignedUrlClaims, read_credential, sign_url
from dynafs.core.access.sealed_secret import SecretSealer
from dynafs.errors import RequestInvalid

pytestmark = pytest.mark.everyday

NOW_S = 1_800_000_000


def _basic(text: str) -> str:
    return "Basic " + base64.b64encode(text.encode()).decode()


@pytest.mark.parametrize(
    ("header", "credential"),
    [
        ("Bearer abc.secret", Credential("abc", "secret")),
        ("bearer   abc.se.cret", Credential("abc", "se.cret")),
        ("Bearer token", Credential("", "token")),
        (_basic("abc:se:cret"), Credential("abc", "se:cret")),
        (_basic("token:secret"), Credential("", "secret")),
        (_basic("no colon"), None),
        ("Basic !!", None),
        ("Digest abc", None),
        ("", None),
    ],
)
def test_authorization_header(header: str, credential: Credential | None) -> None:
    """Schemes have no case; anything else presents nothing."""
    assert read_credential(header) == credential


def test_sealed_secret_opens_with_its_cluster_secret_and_for_its_key_alone() -> None:
    """After a rotation the earlier cluster secret still opens it."""
    sealed = SecretSealer("first").seal("abc", "secret", bytes(12))
    assert b"secret" not in sealed
    assert SecretSealer("first").open("abc", sealed) == "secret"
    assert SecretSealer("second", ["first"]).open("abc", sealed) == "secret"
    assert not SecretSealer("second", ["first"]).is_current("abc", sealed)
    assert SecretSealer("second").open("abc", sealed) is None
    assert SecretSealer("first").open("abd", sealed) is None
    assert SecretSealer("first").open("abc", b"") is None


def _claim(url: str) -> tuple[str, dict[str, str], SignedUrlClaims]:
    path, _, query = url.partition("?")
    fields = dict(parse_qsl(query, keep_blank_values=True))
    claim = SignedUrlClaims.of(fields)
    assert claim is not None
    return unquote(path), fields, claim


def test_signed_url_survives_encoding() -> None:
    """Whatever is in the name: path and query are signed as they are decoded."""
    for text in ("", "a/b", "a&b=c", "%41", "a+b c", "?#;", "ü😀", "\0\n", "..", "/a//./b/"):
        url = sign_url("abc", "secret", "GET", f"/v1/files/demo/{text}", NOW_S, {"version": text})
        path, fields, claim = _claim(url)
        assert (path, fields["version"]) == (f"/v1/files/demo/{text}", text)
        assert claim.is_valid("secret", "GET", path, fields), text
        assert claim.is_valid("secret", "HEAD", path, fields), text


@pytest.mark.parametrize(
    "change", [{"method": "PUT"}, {"path": "/v1/files/demo/b"}, {"secret": "other"}, {"query": {"version": "2"}}]
)
def test_signed_url_holds_for_nothing_else(change: dict[str, object]) -> None:
    """Another method, path, query or secret is refused; so is a later end."""
    path, fields, claim = _claim(sign_url("abc", "secret", "GET", "/v1/files/demo/a", NOW_S))
    asked = {"secret": "secret", "method": "GET", "path": path, "query": fields}
    assert claim.is_valid(**asked)
    assert not claim.is_valid(**{**asked, **change})
    assert not claim._replace(expires_unix_s=NOW_S + 1).is_valid(**asked)


@pytest.mark.parametrize("expires", ["", "1e9", "-1", "²", "9" * 13])
def test_malformed_end_is_named(expires: str) -> None:
    """A signed URL without a readable end is a client's error, not a URL without end."""
    with pytest.raises(RequestInvalid, match="expires"):
        SignedUrlClaims.of({"signature": "x", "expires": expires})
    assert SignedUrlClaims.of({"expires": expires}) is None
