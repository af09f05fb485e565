"""What the reports of a mirror say."""

from tests.support.mirror.sites import changes, mirror


def errors(report):
    """Return {key: message}."""
    return {one["name"].partition("/")[2]: one["message"] for one in report["errors"]}


def named(report, words):
    """Return the keys in the notes that have these words."""
    notes = [note for note in report["notes"] if words in note["text"]]
    return sorted(name.partition("/")[2] for note in notes for name in note["names"])


async def later_passes(lose_state, *arguments, code=0):
    """Return the reports of passes with and without state and --verify, none of which may change anything."""
    reports = []
    for flags in ([], ["--verify"]):
        reports.append(await mirror(*arguments, *flags, code=code))
        lose_state()
        reports.append(await mirror(*arguments, *flags, code=code))
    assert [changes(report) for report in reports] == [{}] * 4
    return reports
