"""The state of the cluster's encryption keys."""

import pytest

from dynafs.core.ring.store_keys import SKIPPED, KeySet, StoreKeys
from tests.support.rings import key_set, store_keys

pytestmark = pytest.mark.everyday

KEY = (b"salt", b"wrapped")


@pytest.mark.parametrize(
    ("wrapped", "current_id", "is_pending"),
    [((), 0, False), ((KEY,), 0, True), ((KEY, KEY), 1, True), ((KEY, KEY), 2, False), ((KEY, SKIPPED), 1, False)],
)
def test_only_a_real_key_that_is_not_in_use_yet_is_pending(wrapped, current_id, is_pending):
    assert StoreKeys(wrapped, "master", current_id).is_pending is is_pending


def test_ids_count_from_one_and_leave_out_skipped_keys():
    keys = KeySet((KEY, SKIPPED, KEY, KEY), "master")
    assert keys.ids == [key_id for key_id in range(-1, 7) if keys.has(key_id)] == [1, 3, 4]


def test_set_is_identified_by_its_wrapped_keys():
    assert KeySet((KEY,), "one").mark == KeySet((KEY,), "other").mark != KeySet((KEY, KEY), "one").mark


def test_set_of_new_files_comes_first():
    others = (key_set("B"), key_set("C"))
    assert store_keys("A", others=others).sets == (key_set("A"), *others)
    assert StoreKeys(others=others).sets == others


def test_further_sets_are_added_once_and_never_serve_new_files():
    keys = store_keys("A", others=(key_set("B"),))
    added = keys.with_others([key_set("A"), key_set("B"), key_set("C", 3)])
    assert added == store_keys("A", others=(key_set("B"), key_set("C", 3)))
    sets = (key_set("B"), key_set("C", 3))
    assert StoreKeys().with_others(sets) == StoreKeys((SKIPPED,) * 3, others=sets)
    assert StoreKeys().with_others([]) == StoreKeys()


def test_giving_up_another_master_key_leaves_the_keys_of_new_files():
    keys = store_keys("A", others=(key_set("B"),), given_up=("C",))
    assert keys.giving_up(["D", "B", "C"]) == store_keys("A", others=(key_set("B"),), given_up=("B", "C", "D"))


def test_giving_up_the_master_key_of_new_files_sets_its_keys_aside_and_reserves_their_ids():
    keys = store_keys("A", 2, 2, others=(key_set("B"),)).giving_up(["A"])
    assert keys == StoreKeys((SKIPPED, SKIPPED), "", 2, others=(key_set("A", 2), key_set("B")), given_up=("A",))


@pytest.mark.parametrize(("current_id", "is_giving_up"), [(0, False), (1, True), (2, True), (3, False)])
def test_giving_up_lasts_while_new_files_have_the_id_of_a_lost_key(current_id, is_giving_up):
    others = (key_set("short"), key_set("lost", 2), key_set("kept", 3))
    assert store_keys("A", 3, current_id, others=others, given_up=("lost", "short")).is_giving_up is is_giving_up
