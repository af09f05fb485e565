"""What the model of the trash accepts as the past of an object."""

import pytest

from dynafs.sim.trash.model import NULL, Change, FileModel, during

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(
    ("second_ms", "at_ms", "expected"),
    [(2000, 3500, []), (2000, 2500, []), (9000, 3500, ["first"]), (9000, 2500, []), (9000, 9000, [])],
)
def test_only_a_fast_clock_lets_a_version_outlast_a_later_one(second_ms, at_ms, expected):
    model = FileModel(is_ordered=True)
    for at_s, (value, dated_ms) in enumerate([("first", 1000), ("second", second_ms), ("third", 3000)], 1):
        model.changes.append(Change("add", value, "c0", at_s, 1000 * at_s, NULL, at_s + 0.1, dated_ms))
    assert [one.value for one in model.outlasting(at_ms)] == expected


@pytest.mark.parametrize(
    ("values", "dates_ms"), [(["a"], [1050]), (["a", "b"], [1050, 9000]), (["a", "a"], [9000, 9000])]
)
def test_a_read_dates_the_write_that_it_has_seen_if_only_one_fits(values, dates_ms):
    writes = [Change("add", value, "c0", 1, 1000, NULL, 1.1, 9000) for value in values]
    model = FileModel(is_ordered=True)
    model.changes += writes
    model.add_look(Change("look", "a", "c1", 2, 2000, NULL, 2.1, 1050), during(2, 2.1))
    assert [one.latest_ms for one in writes] == dates_ms
