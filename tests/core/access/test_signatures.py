"""Signatures and sealed secrets against their specifications, which clients and other releases follow too."""

import hmac
from base64 import b64encode
from hashlib import sha256

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from dynafs.core.access import Credential, SignedUrlClaims, read_credential, sign_url, signature_v4, signed_url
from dynafs.core.access.credential import readings_of
from dynafs.core.access.sealed_secret import SecretSealer
from dynafs.core.access.signature_v4 import Scope, canonical_query, canonical_request, sign, signing_key, string_to_sign
from tests.support.access_rules import refused_field

pytestmark = pytest.mark.everyday


def mac(key, data):
    return hmac.digest(key, data, "sha256")


def url_signature(*lines):
    return mac(mac(b"secret", b"dynafs: signed URLs, 1"), "\n".join(lines).encode()).hex()


def test_token_is_read_at_every_dot_that_can_end_an_id():
    readings = {
        "app.secret": [("app", "secret")],
        "a.b.c": [("a", "b.c"), ("a.b", "c")],
        "app..x": [("app", ".x"), ("app.", "x")],
        "app.se:cr.et": [("app", "se:cr.et")],
        "a" * 128 + ".x": [("a" * 128, "x")],
        "a" * 129 + ".x": [],
        "secret": [],
        ".app.secret": [],
        ":.secret": [],
    }
    assert {token: list(readings_of(token)) for token in readings} == readings


def test_only_spaces_around_a_credential_are_ignored():
    assert read_credential("Bearer  app.se cret ") == Credential("app", "se cret")
    assert read_credential("Bearer XYZ.secret\t") == Credential("XYZ", "secret\t")


def test_basic_credential_must_be_strict_base64_of_utf_8():
    valid = b64encode(b"app:secret").decode()
    assert read_credential(f"BASIC {valid}") == Credential("app", "secret")
    assert read_credential(f"Digest {valid}") is None
    assert read_credential(f"Basic !{valid}") is None
    assert read_credential(f"Basic ä{valid}") is None
    assert read_credential("Basic " + b64encode(b"app:\xff").decode()) is None


def test_sealed_secret_is_its_nonce_and_aes_gcm_under_a_key_from_hkdf():
    # RFC 5869 without a salt, for one block of output.
    key = mac(mac(bytes(32), b"cluster"), b"dynafs: secrets of access keys, 1\x01")
    nonce = bytes(range(12))
    sealed = SecretSealer("cluster", ["earlier"]).seal("app", "secret", nonce)
    assert sealed == nonce + AESGCM(key).encrypt(nonce, b"secret", b"app")


def test_secret_is_current_only_if_the_present_cluster_secret_has_sealed_it_for_this_key():
    sealer = SecretSealer("third", ["second", "first"])
    for cluster_secret in ("first", "second", "third"):
        sealed = SecretSealer(cluster_secret).seal("app", "secret", bytes(range(12)))
        assert sealer.open("app", sealed) == "secret"
        assert sealer.is_current("app", sealed) == (cluster_secret == "third")
        assert not sealer.is_current("other", sealed)
    assert not sealer.is_current("app", b"")


def test_url_signs_method_path_sorted_query_and_expiry():
    signature = url_signature("PUT", "/v1/files/demo/a%20b/c", "a%2Fb=1%2F2&signed=5", "99")
    url = sign_url("app", "secret", "PUT", "/v1/files/demo/a b/c", 99, {"signed": "5", "a/b": "1/2"})
    assert url == f"/v1/files/demo/a%20b/c?a%2Fb=1%2F2&expires=99&key=app&signature={signature}&signed=5"


def test_url_keeps_a_path_that_browsers_would_resolve_in_one_segment():
    assert sign_url("app", "secret", "GET", "/v1/files/demo/a/../b", 99).startswith("/v1/files/demo/a%2F..%2Fb?")
    assert sign_url("app", "secret", "GET", "/v1/files/demo//b", 99).startswith("/v1/files/demo/%2Fb?")


def test_url_is_only_for_a_download_or_an_upload():
    for method in ("DELETE", "POST", "HEAD", "get"):
        assert refused_field(sign_url, "app", "secret", method, "/v1/files/demo/a", 99) == "method"
    for signed, wanted in (("GET", ["GET", "HEAD"]), ("PUT", ["PUT"])):
        claims = SignedUrlClaims("app", 99, url_signature(signed, "/a", "", "99"))
        assert [one for one in ("GET", "HEAD", "PUT", "DELETE") if claims.is_valid("secret", one, "/a", {})] == wanted


def test_url_with_a_partial_or_undecodable_signature_is_invalid():
    signature = url_signature("GET", "/%FF", "", "99")
    assert SignedUrlClaims("app", 99, signature).is_valid("secret", "GET", "/\udcff", {})
    for wrong in ("", signature[:-1], signature + "0", signature + "\udcff", "é"):
        assert not SignedUrlClaims("app", 99, wrong).is_valid("secret", "GET", "/\udcff", {}), wrong


def test_claims_of_a_url_are_its_key_expiry_and_signature():
    assert SignedUrlClaims.of({"key": "app", "expires": "9" * 12, "signature": "s"}) == ("app", 10**12 - 1, "s")
    assert SignedUrlClaims.of({"expires": "0", "signature": ""}) == ("", 0, "")
    assert refused_field(SignedUrlClaims.of, {"key": "app", "signature": "s"}) == "expires"


def test_signatures_have_the_time_limits_of_s3():
    assert signed_url.LIFETIME_S_MAX == 604_800
    assert signature_v4.SKEW_S_MAX == 900


def test_version_4_gives_the_signature_of_the_example_in_amazons_guide():
    scope = Scope("20130524T000000Z", "20130524", "us-east-1")
    empty = sha256().hexdigest()
    headers = {
        "host": "examplebucket.s3.amazonaws.com",
        "range": "bytes=0-9",
        "x-amz-content-sha256": empty,
        "x-amz-date": scope.time,
    }
    text = string_to_sign(scope, canonical_request("GET", "/test.txt", canonical_query([]), headers, empty))
    key = signing_key("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", scope.date, scope.region)
    for _ in ("first", "with the cached key"):
        assert sign(key, text) == "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"


def test_version_4_signs_the_bytes_that_were_sent_for_any_service():
    scope = Scope("20130524T000000Z", "20130524", "eu", "sts")
    digest = sha256(b"\xc3\xa4\xff").hexdigest()
    assert string_to_sign(scope, "ä\udcff").splitlines()[2:] == ["20130524/eu/sts/aws4_request", digest]
    wanted = mac(mac(mac(mac(b"AWS4secret", b"20130524"), b"\xff"), b"sts"), b"aws4_request")
    assert signing_key("secret", "20130524", "\udcff", "sts") == wanted


def test_version_4_encodes_all_but_unreserved_characters_and_then_sorts_the_query():
    query = [("b", "2"), ("a-b", "Az09_.~-"), ("b", "1"), ("a", ""), ("ä", "x/y z+*")]
    assert canonical_query(query) == "%C3%A4=x%2Fy%20z%2B%2A&a=&a-b=Az09_.~-&b=1&b=2"
    for character in " !\"#$%&'()*+,/:;<=>?@[\\]^`{|}":
        assert canonical_query([("a", character)]) == f"a=%{ord(character):02X}"
