"""Which files, versions, markers and uploads a lifecycle rule is for, and which rules a bucket accepts."""

from datetime import date

import pytest
from msgspec.structs import replace

from dynafs.core.files import BucketPolicy
from dynafs.core.files.lifecycle import Due, Lifecycle, LifecycleRule
from dynafs.core.files.version import TAGS_FIELD
from dynafs.errors import NotSupported
from tests.support.file_rules import invalid_place, marker, plain_file, refusal

pytestmark = pytest.mark.everyday

DAY_MS = 86_400_000
TENTH_DAY = date(1970, 1, 11)
FILTERS = [{"tags": {"a": "1"}}, {"size_bytes_over": 0}, {"size_bytes_under": 9}]


def rules(*all_fields):
    """Return rules with the ids a, b, c and so on."""
    return Lifecycle(tuple(LifecycleRule(id=name, **one) for name, one in zip("abcdefgh", all_fields, strict=False)))


def tagged(size_bytes, tags='{"a":"1","b":"2"}'):
    return plain_file(size_bytes=size_bytes, metadata={TAGS_FIELD: tags})


def due_days(lifecycle, path, version=None):
    """Return the days on which a file, a noncurrent version, a lone marker and an upload of day 1 are due."""
    found = (
        lifecycle.file_due(path, DAY_MS, version),
        lifecycle.version_due(path, DAY_MS, 5, version),
        lifecycle.marker_due(path, DAY_MS),
        lifecycle.upload_due(path, DAY_MS),
    )
    assert all(lifecycle.rule(one.rule_id) in lifecycle.rules for one in found if one)
    return tuple(one and one.unix_ms / DAY_MS for one in found)


#: (action, its `due_days`)
ACTIONS = [
    ({"expire_days": 3}, (5, None, 5, None)),
    ({"expire_on": TENTH_DAY}, (10, None, 10, None)),
    ({"noncurrent_days": 3}, (None, 5, None, None)),
    ({"keep_noncurrent": 5}, (None, 0, None, None)),
    ({"expire_markers": True}, (None, None, 0, None)),
    ({"expire_markers": False}, (None, None, None, None)),
    ({"abort_uploads_days": 3}, (None, None, None, 5)),
]
NOTHING = (None, None, None, None)


def test_each_action_deletes_only_its_own_kind_under_its_prefix_while_it_is_enabled():
    for action, expected in ACTIONS:
        enabled = rules({"prefix": "logs/", **action})
        enabled.check()
        assert due_days(enabled, "logs/a") == expected, action
        assert due_days(enabled, "logs") == due_days(enabled, "a/logs/") == NOTHING, action
        assert due_days(rules({"is_enabled": False, **action}), "logs/a") == NOTHING, action


def test_search_covers_the_prefixes_of_the_rules_that_delete_its_kind():
    for action, (file, version, lone_marker, upload) in ACTIONS:
        lifecycle = rules(
            {"is_enabled": False, **action}, *({"prefix": one, **action} for one in ("b", "ab", "a", "bc"))
        )
        assert lifecycle.file_prefixes() == ([] if file is None else ["a", "b"]), action
        assert lifecycle.history_prefixes() == ([] if version is lone_marker is None else ["a", "b"]), action
        assert lifecycle.upload_prefixes() == ([] if upload is None else ["a", "b"]), action
        assert lifecycle.expires_files is (file is not None)


def test_rule_with_filters_needs_every_tag_and_a_size_strictly_between_its_limits():
    filters = {"tags": {"a": "1", "b": "2"}, "size_bytes_over": 10, "size_bytes_under": 20}
    lifecycle = rules({"prefix": "logs/", "expire_days": 3, "noncurrent_days": 4, **filters})
    for version in (tagged(11), tagged(19, '{"a":"1","b":"2","c":"3"}')):
        assert due_days(lifecycle, "logs/a", version) == (5, 6, None, None)
        assert due_days(lifecycle, "other", version) == NOTHING
    for version in (tagged(10), tagged(20), tagged(15, '{"a":"1"}'), tagged(15, '{"a":"1","b":"1"}'), None):
        assert due_days(lifecycle, "logs/a", version) == NOTHING, version


def test_any_filter_leaves_out_delete_markers():
    assert due_days(rules({"noncurrent_days": 3}), "a", marker("m", 1)) == (None, 5, None, None)
    for fields in FILTERS:
        lifecycle = rules({"expire_days": 3, "noncurrent_days": 3, **fields})
        assert due_days(lifecycle, "a", tagged(5)) == (5, 5, None, None), fields
        assert due_days(lifecycle, "a", marker("m", 1)) == NOTHING, fields


def test_newest_noncurrent_versions_stay_however_old_they_are():
    lifecycle = rules({"noncurrent_days": 9}, {"noncurrent_days": 3, "keep_noncurrent": 2})
    expected = [Due(10 * DAY_MS, "a"), Due(10 * DAY_MS, "a"), Due(4 * DAY_MS, "b"), Due(4 * DAY_MS, "b")]
    assert [lifecycle.version_due("a", 0, newer) for newer in range(4)] == expected
    assert lifecycle.rule("b") == lifecycle.rules[1]


def test_refusal_names_the_rule_and_its_field():
    expiring = {"expire_days": 1}
    for fields, field in [
        ({**expiring, "prefix": "x" * 1024}, None),
        ({**expiring, "prefix": "x" * 1025}, "prefix"),
        ({**expiring, "expire_on": TENTH_DAY}, "expire_on"),
        ({}, "expire_days"),
        ({**expiring, "tags": dict.fromkeys("abcdefghij", "")}, None),
        ({**expiring, "tags": dict.fromkeys("abcdefghijk", "")}, "tags"),
        ({**expiring, "tags": {"aws:a": ""}}, "tags"),
        ({**expiring, "size_bytes_under": 1}, None),
        ({**expiring, "size_bytes_under": 0}, "size_bytes_under"),
        ({**expiring, "size_bytes_over": 5, "size_bytes_under": 6}, None),
        ({**expiring, "size_bytes_over": 5, "size_bytes_under": 5}, "size_bytes_under"),
        *(({"abort_uploads_days": 1, **one}, "abort_uploads_days") for one in FILTERS),
        *(({"expire_markers": True, **one}, "expire_markers") for one in FILTERS),
        *(({"expire_markers": False, **one}, None) for one in FILTERS),
    ]:
        assert invalid_place(rules(expiring, fields).check) == (field and ("rules", 1, field)), fields
    (rule,) = rules(expiring).rules
    assert invalid_place(Lifecycle((rule, replace(rule, id="b"), rule)).check) == ("rules", 2, "id")


def test_available_bucket_cannot_expire_files():
    strong = BucketPolicy(r=2, w=2)
    available = BucketPolicy(r=1, w=1, consistency="available")
    for action, (file, *_) in ACTIONS:
        lifecycle = rules({"is_enabled": False, "expire_days": 1}, action)
        lifecycle.check_for(strong)
        assert refusal(lifecycle.check_for, available) == (file and (NotSupported, {"at": [1, *action]}))
    assert invalid_place(rules({}).check_for, strong) == ("rules", 0, "expire_days")
