"""The small settings of a bucket: its policy, quota, ACL mode and date of creation."""

from itertools import product

import pytest

from dynafs.core.files import BucketPolicy
from dynafs.core.files.acl_controls import switches_of
from dynafs.core.files.acls import (
    acl_of,
    block_of,
    ignored_acls_warning,
    kept_private,
    mode_of,
    refuser_of,
    stored_mode,
)
from dynafs.core.files.bucket_fields import created_ms, predates
from dynafs.core.files.quota import Quota
from tests.support.file_rules import MS, invalid_field, plain_file

pytestmark = pytest.mark.everyday


def test_bucket_is_strong_unless_it_says_otherwise_and_only_available_ones_keep_conflicts():
    for fields, expected in [
        ({}, (False, False, None)),
        ({"consistency": "available"}, (True, False, None)),
        ({"consistency": "available", "conflict": "keep-both"}, (True, True, None)),
        ({"conflict": "keep-both"}, (False, True, "conflict")),
    ]:
        policy = BucketPolicy(r=2, w=2, **fields)
        assert (policy.is_available, policy.keeps_both, invalid_field(policy.check)) == expected


def test_chunk_size_is_a_power_of_two_from_64_kib_to_16_mib():
    allowed = {1 << bits for bits in range(16, 25)}
    for bits, more in product(range(14, 27), (-1, 0, 1, 2, 1 << 16)):
        size_bytes = (1 << bits) + more
        field = invalid_field(BucketPolicy(r=2, w=2, chunk_size_bytes=size_bytes).check)
        assert field == (None if size_bytes in allowed else "chunk_size_bytes"), size_bytes


def quota(files, size_bytes):
    return Quota(files_max=files, size_bytes_max=size_bytes)


def test_quota_allows_up_to_each_of_its_limits():
    for limits, held, is_allowed, share in [
        ((None, None), (9, 999), True, None),
        ((4, 100), (4, 100), True, 1),
        ((4, 100), (5, 50), False, 1.25),
        ((4, 100), (2, 101), False, 1.01),
        ((4, None), (1, 999), True, 0.25),
        ((None, 100), (999, 50), True, 0.5),
        ((0, None), (0, 0), True, 1),
        ((0, None), (1, 0), False, 1),
        ((None, 0), (0, 1), False, 1),
    ]:
        assert (quota(*limits).allows(*held), quota(*limits).share_of(*held)) == (is_allowed, share), (limits, held)


def test_quota_tells_a_limit_of_zero_from_none():
    for limits, etag, tripled in [
        ((None, None), "null/null", (None, None)),
        ((0, None), "0/null", (0, None)),
        ((None, 0), "null/0", (None, 0)),
        ((4, 100), "4/100", (12, 300)),
    ]:
        one = quota(*limits)
        assert (one.etag, one.times(3)) == (etag, quota(*tripled))
        assert one.is_unlimited is (limits == (None, None))
        assert Quota.of({} if one.is_unlimited else {"quota": one.stored}) == one
    assert Quota().stored == ""


def with_acl(acl):
    return plain_file(metadata={"X-Dynafs-Acl": acl})


def test_unknown_acl_is_private():
    assert acl_of(plain_file()) == ""
    for stored, acl in {"": "", "private": "private", "public-read": "public-read", "public-write": "private"}.items():
        assert acl_of(with_acl(stored)) == acl


def test_file_made_of_others_is_private_if_one_of_them_is():
    for acls in product(("", "private", "public-read"), repeat=2):
        assert kept_private(map(with_acl, acls)) == ({"X-Dynafs-Acl": "private"} if "private" in acls else {})


def test_acls_are_off_until_a_mode_is_stored():
    assert mode_of({}) == "off"
    for mode in ("off", "private-only", "on"):
        assert mode_of({"file_acls": stored_mode(mode)}) == mode


def test_public_access_block_and_ownership_suspend_or_refuse_public_acls():
    enforced = "BucketOwnerEnforced"
    assert (switches_of({}), block_of({}), refuser_of({})) == (frozenset(), "", "")
    for switches, ownership, block, refuser in [
        ('["BlockPublicPolicy"]', "ObjectWriter", "", ""),
        ('["IgnorePublicAcls"]', "BucketOwnerPreferred", "IgnorePublicAcls", ""),
        ('["BlockPublicAcls"]', "ObjectWriter", "", "BlockPublicAcls"),
        ('["BlockPublicAcls", "IgnorePublicAcls"]', enforced, "IgnorePublicAcls", "BlockPublicAcls"),
        ("[]", enforced, enforced, enforced),
    ]:
        settings = {"public_access_block": switches, "ownership": f'"{ownership}"'}
        assert (block_of(settings), refuser_of(settings)) == (block, refuser), settings
    assert switches_of({"public_access_block": '["BlockPublicAcls"]'}) == {"BlockPublicAcls"}


def test_warning_about_ignored_acls_has_a_command_for_one_bucket():
    assert ignored_acls_warning("demo").endswith("dynafs acl demo on")
    assert ignored_acls_warning("demo*").endswith("dynafs acl BUCKET on")


def test_file_predates_its_bucket_only_beyond_the_skew_of_clocks():
    new = plain_file(time=100 * MS)
    changed = plain_file(time=500 * MS, metadata={"created_unix_ms": "100"})
    for bucket in (new, changed):
        assert created_ms(bucket) == 100
        for written_ms, now_ms, expected in [(89, 200, True), (90, 200, False), (0, 90, True), (0, 89, False)]:
            assert predates(plain_file(time=written_ms * MS), bucket, now_ms, skew_ms=10) is expected
