"""Pairing on random histories with many identical versions."""

from random import Random

from dynafs.mirror.ledger import Origin, identity_of
from dynafs.mirror.pairing import is_later, pair_up
from dynafs.mirror.s3.folder import Entry


def history(side, contents, time=0):
    return [Entry("k", f"{side}{n}", one == "-", 1, one, time) for n, one in enumerate(contents)]


def by_etag(*sides):
    return tuple([entry.etag for entry in side] for side in sides)


def ledger(originals, copies, known):
    return {copies[n]: Origin(identity_of(originals[n]), originals[n].etag, "") for n in known}


def test_an_interrupted_copy_resumes_exactly_whatever_the_ledger_has_lost():
    random = Random(1)
    for _ in range(1000):
        contents = random.choices("aab-", k=8)
        done = random.randrange(9)
        originals, copies = history("s", contents), history("t", contents[:done])
        origins = ledger(originals, copies, random.sample(range(done), random.randint(0, done)))
        assert pair_up(originals, copies, origins, by_etag) == {n: n for n in range(done)}


def test_with_a_ledger_purged_versions_hide_no_new_ones():
    random = Random(2)
    for _ in range(1000):
        contents = random.choices("aab-", k=8)
        originals, copies = history("s", contents), history("t", contents[:5])
        kept = sorted([*random.sample(range(4), 2), 4])
        left = [originals[n] for n in kept] + originals[5:]
        assert pair_up(left, copies, ledger(originals, copies, range(5)), by_etag) == dict(enumerate(kept))


def test_an_old_copy_does_not_pass_for_a_new_version_with_its_contents():
    assert pair_up(history("s", "ba-", time=9), history("t", "a-", time=1), {}, by_etag) == {}


def test_very_long_histories_are_paired():
    originals, copies = history("s", map(str, range(20_000, 60_000))), history("t", map(str, range(40_000)))
    assert pair_up(originals, copies, {}, by_etag) == {n: n + 20_000 for n in range(20_000)}


def test_a_copy_is_later_by_the_precision_of_its_store():
    (original,) = history("s", "a", 10.5)
    copies = [history("t", "a", time)[0] for time in (9, 10.4, 10, 10.6)]
    assert [is_later(copy, original) for copy in copies] == [False, False, True, True]
