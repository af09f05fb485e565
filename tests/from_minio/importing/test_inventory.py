"""Passes over a volume that changes: what they open, what they ask of the store, and what they add up to."""

import os
import random
import shutil
import sqlite3
from contextlib import closing
from functools import partial
from pathlib import Path
from uuid import UUID

import pytest

from dynafs.core.files import FileName
from dynafs.from_minio.importing import folder_queue
from dynafs.from_minio.importing.inventory import INVENTORY_FILE, Inventory, Outcome
from dynafs.from_minio.importing.ledger import LEDGER_FILE, Ledger, carried
from dynafs.from_minio.importing.report import ImportRefused, Report
from dynafs.from_minio.importing.server_plan import Root
from dynafs.from_minio.importing.survey import PlannedObject, Survey
from dynafs.from_minio.volume import Volume, sweep, xl_meta
from dynafs.from_minio.volume.xl_tree import XlTree
from tests.support.xl_volumes import TIME_S, VERSIONING, XlVolume, _container, pack

KEYS = ["a", "a/b", "a/b/c", "a__XLDIR__", "d/e", "d/f", "d/g/h", "i", "j", "k"]
OLD_FUNCTIONS = {"coalesce", "count", "length", "max", "min", "substr", "sum", "total"}


class Interrupted(Exception):
    pass


def facts_of(planned):
    return [carried(str(planned.name), one.source) for one in planned.versions if not one.obstacle]


class Site:
    """A volume, and a store that has the facts of each object."""

    def __init__(self, folder, size=4):
        self.volume = XlVolume(folder, size, size // 2)
        self.volume.put(".minio.sys/config/config.json", b"{}")
        self.volume.make_bucket("plain")
        self.volume.make_bucket("kept", VersioningConfigXML=VERSIONING)
        self.store = folder / "store"
        (self.store / INVENTORY_FILE).parent.mkdir(parents=True)
        self.objects = {}
        self.lines = []

    def survey(self, drives=None):
        self.lines = []
        report = Report(self.lines.append)
        return Survey(Volume(drives or self.volume.drives), Root(), report), report

    def run(self, stop_after=None, outcome=None, drives=None):
        """Make a pass, and return the names of its changes. stop_after: the change that is made but not settled."""
        names = []
        survey, report = self.survey(drives)
        with Inventory(self.store) as inventory:
            for change in (one for batch in inventory.changes(survey) for one in batch):
                assert change.may_exist or str(change.name) not in self.objects
                facts = facts_of(change.planned) if change.planned else []
                self.objects = {name: one for name, one in (self.objects | {str(change.name): facts}).items() if one}
                if len(names) == stop_after:
                    raise Interrupted
                names.append(str(change.name))
                inventory.settle(change, outcome or Outcome(facts))
            self.result = self._summary(survey, inventory.totals(report))
            self.pending_count = inventory.pending_count
        return sorted(names)

    def check(self):
        """The store and the totals are those of one full walk."""
        survey, _ = self.survey()
        found = {str(one.name): facts_of(one) for one in survey.findings() if isinstance(one, PlannedObject)}
        ledger = Ledger()
        for fact in (one for facts in found.values() for one in facts):
            ledger.add(fact)
        assert self.objects == {name: facts for name, facts in found.items() if facts}
        assert self.result == self._summary(survey, ledger)

    def _summary(self, survey, ledger):
        ledger.write([self.store])
        data = (self.store / LEDGER_FILE).read_bytes()
        facts = sorted(data[start : start + 8] for start in range(0, len(data), 8))
        totals = (survey.summary, survey.size_bytes, survey.versioned_since_ms, *survey.accounts.lines())
        return (survey.fingerprint.text, totals, sorted(self.lines), facts)

    def delete(self, path, on=None):
        """Remove an object, and leave those inside it."""
        for place in range(len(self.volume.drives)) if on is None else on:
            folder = self.volume.drives[place] / path
            for version in self.volume.versions.pop((place, path), ()):
                shutil.rmtree(folder / str(UUID(bytes=version.get("DDir", bytes(16)))), ignore_errors=True)
            (folder / "xl.meta").unlink(missing_ok=True)
            if folder.is_dir() and not any(folder.iterdir()):
                folder.rmdir()


@pytest.fixture
def old_files(monkeypatch):
    """Files get a stamp at once. Their times are made to differ by waiting for the file system's clock."""
    monkeypatch.setattr(sweep, "STAMP_AGE_NS_MIN", 0)
    run = Site.run

    def run_between_ticks(site, *words, **options):
        try:
            return run(site, *words, **options)
        finally:
            clock = site.store / "clock"
            clock.touch()
            before_ns = clock.stat().st_mtime_ns
            while clock.stat().st_mtime_ns == before_ns:
                clock.touch()

    monkeypatch.setattr(Site, "run", run_between_ticks)


@pytest.fixture
def site(tmp_path, old_files):
    site = Site(tmp_path)
    for key in ("one", "two", "deep/three"):
        site.volume.put(f"plain/{key}", key.encode())
    assert site.run() == ["plain/deep/three", "plain/one", "plain/two"]
    return site


@pytest.fixture
def parsed(monkeypatch):
    """The ETags of the objects whose xl.meta was read."""
    etags = set()
    parse = xl_meta.parse

    def noting(data):
        meta = parse(data)
        etags.update(one.headers["etag"] for one in meta.versions)
        return meta

    monkeypatch.setattr(xl_meta, "parse", noting)
    return etags


def change_something(site, draw, time_s):
    bucket = draw.choice(["plain", "kept"])
    path = f"{bucket}/{draw.choice(KEYS)}"
    places = range(len(site.volume.drives))
    on = draw.choice([None, None, draw.sample(places, draw.randint(1, len(places)))])
    version = {"id": str(UUID(int=draw.randrange(1, 4))) if bucket == "kept" else "null", "time_s": time_s, "on": on}
    match draw.choice(["put", "put", "put", "marker", "encrypted", "delete", "delete", "stray", "tidy"]):
        case "put":
            site.volume.put(path, draw.randbytes(draw.randint(1, 9)), **version)
        case "marker":
            site.volume.put(path, **version)
        case "encrypted":
            site.volume.put(path, b"x", system={"x-minio-internal-server-side-encryption-iv": b"1"}, **version)
        case "delete":
            site.delete(path, on)
        case "stray":
            site.volume.write(0, f"{path}/" + draw.choice(["note\udcff", f"{UUID(int=9)}/part.1"]), b"")
        case "tidy":
            for stray in list(site.volume.drives[0].glob(f"{bucket}/**/note*")):
                stray.unlink()


@pytest.mark.parametrize("seed", range(8))
def test_passes_over_a_changing_volume_add_up_to_one_full_walk(tmp_path, old_files, monkeypatch, seed):
    monkeypatch.setattr(folder_queue, "BATCH_FOLDERS", 3)
    draw = random.Random(seed)
    site = Site(tmp_path, draw.choice([1, 4]))
    for step in range(60):
        change_something(site, draw, TIME_S + step)
        if draw.random() < 0.2:
            try:
                site.run(stop_after=draw.randrange(3))
            except Interrupted:
                continue
        if step % 6 == 5:
            site.run()
            site.check()


def test_a_pass_opens_only_the_objects_that_have_changed(site, parsed):
    site.survey()
    settings = set(parsed)
    assert site.run() == []
    assert parsed == settings
    site.volume.put("plain/two", b"new", time_s=TIME_S + 1)
    site.delete("plain/deep/three")
    assert site.run() == ["plain/deep/three", "plain/two"]
    assert len(parsed - settings) == 1
    site.check()


def test_young_files_are_read_again_but_not_copied_again(tmp_path, parsed, monkeypatch):
    monkeypatch.setattr(sweep, "STAMP_AGE_NS_MIN", 3600 * 10**9)
    site = Site(tmp_path)
    site.volume.put("plain/one", b"1")
    assert site.run() == ["plain/one"]
    everything = set(parsed)
    parsed.clear()
    assert (site.run(), parsed) == ([], everything)


def test_a_rewrite_in_place_is_noticed_although_size_and_times_are_the_same(site):
    site.volume.put("plain/one", b"one", headers={"X-Amz-Tagging": "k=1"})
    site.run()
    for place, drive in enumerate(site.volume.drives):
        meta = drive / "plain/one/xl.meta"
        before, folder_before = meta.stat(), meta.parent.stat()
        versions = site.volume.versions[place, "plain/one"]
        versions[0]["MetaUsr"]["X-Amz-Tagging"] = "k=2"
        meta.write_bytes(_container(versions))
        os.utime(meta, ns=(before.st_atime_ns, before.st_mtime_ns))
        assert (meta.stat().st_size, meta.parent.stat().st_ctime_ns) == (before.st_size, folder_before.st_ctime_ns)
    assert site.run() == ["plain/one"]
    site.check()


def test_an_object_that_was_copied_but_not_settled_is_removed_once_it_is_gone(site):
    site.volume.put("plain/new", b"new")
    with pytest.raises(Interrupted):
        site.run(stop_after=0)
    site.delete("plain/new")
    assert site.run() == ["plain/new"]
    site.check()


def test_a_pending_or_failed_copy_is_tried_again_and_is_not_in_the_ledger(site):
    before = site.result[-1]
    site.volume.put("plain/new", b"new")
    assert site.run(outcome=Outcome([("carried", "half")], is_pending=True)) == ["plain/new"]
    assert (site.pending_count, site.result[-1]) == (1, before)
    assert site.run(outcome=Outcome(failures=[("plain/new", "it is damaged")])) == ["plain/new"]
    assert "not imported: plain/new: it is damaged" in site.lines
    assert "versions on the drives: 4; 3 carried, 1 refused, 0 left out" in site.result[1]
    assert (site.run(), site.run()) == (["plain/new"], [])
    site.check()


def test_new_settings_of_a_bucket_void_only_its_stamps(site):
    site.volume.put("kept/other", b"other")
    site.run()
    document = b"\1\0\1\0" + pack({"VersioningConfigXML": VERSIONING})
    site.volume.put(".minio.sys/buckets/plain/.metadata.bin", document, time_s=TIME_S + 1)
    assert site.run() == ["plain/deep/three", "plain/one", "plain/two"]


def deny_listing(patch, ending):
    """The tests may run as root, whom no mode keeps out."""
    scandir = os.scandir

    def failing(path):
        if str(path).endswith(ending):
            raise PermissionError(13, "Permission denied", path)
        return scandir(path)

    patch.setattr(os, "scandir", failing)


def test_objects_below_a_folder_that_cannot_be_listed_are_not_gone(site, monkeypatch):
    site.delete("plain/one")
    with monkeypatch.context() as patch:
        deny_listing(patch, "plain/deep")
        assert site.run() == ["plain/one"]
    assert any(line.startswith("not imported: plain/deep/three: it is unknown whether") for line in site.lines)
    site.run()
    site.check()


def test_the_other_drives_decide_below_a_folder_that_one_cannot_list(site, monkeypatch):
    deny_listing(monkeypatch, "d0/plain")
    assert site.run() == []
    assert any(line.startswith("left out: one drive's copy of plain/deep/three") for line in site.lines)
    site.check()


def test_an_object_that_minio_writes_while_it_is_read_is_not_refused(site, monkeypatch):
    site.volume.put("plain/new", b"new")
    metas = {path: path.read_bytes() for drive in site.volume.drives for path in drive.glob("plain/new/xl.meta")}
    for path in metas:
        path.write_bytes(b"")
    findings_in = XlTree.findings_in

    def completing(tree, folder):
        while folder.path == "plain/new" and metas:
            Path.write_bytes(*metas.popitem())
        return findings_in(tree, folder)

    monkeypatch.setattr(XlTree, "findings_in", completing)
    assert site.run() == ["plain/new"]
    site.check()


def test_an_object_that_has_become_unreadable_stays_in_the_store(site):
    for drive in site.volume.drives:
        (drive / "plain/one/xl.meta").write_bytes(b"damaged")
    assert site.run() == []
    assert "note: plain/one: the store keeps what an earlier run has imported" in site.lines


def test_nothing_is_gone_while_most_drives_are_missing(site):
    site.delete("plain/one", on=[0])
    assert "plain/one" not in site.run(drives=site.volume.drives[:1])
    assert "plain/one" in site.objects


def test_drives_that_vanish_during_a_pass_delete_nothing(site):
    survey, _ = site.survey()
    for drive in site.volume.drives[1:]:
        shutil.rmtree(drive)
    shutil.rmtree(site.volume.drives[0] / "plain")
    with Inventory(site.store) as inventory, pytest.raises(ImportRefused, match="has gone while it was read"):
        assert not any(inventory.changes(survey))


def test_the_objects_of_a_store_without_an_inventory_are_compared_or_removed(tmp_path):
    site = Site(tmp_path)
    site.volume.put("plain/both", b"1")
    with Inventory(site.store) as inventory:
        assert not list(inventory.stored())
        inventory.add_pending(FileName.parse("plain", key) for key in ("both", "gone"))
        changes = [one for batch in inventory.changes(site.survey()[0]) for one in batch]
    assert [(one.name.path, bool(one.planned), one.may_exist) for one in changes] == [
        ("both", True, True),
        ("gone", False, True),
    ]


def test_a_pass_needs_no_more_than_the_sqlite_of_rhel_8(site, monkeypatch):
    """That is 3.26, which lacks the later functions, and takes 999 parameters."""
    connect = sqlite3.connect

    def as_old(*arguments, **options):
        db = connect(*arguments, **options)
        db.setlimit(sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER, 999)
        db.set_authorizer(lambda action, _, name, *__: action == sqlite3.SQLITE_FUNCTION and name not in OLD_FUNCTIONS)
        return db

    monkeypatch.setattr(sqlite3, "connect", as_old)
    for number in range(1100):
        (site.volume.drives[0] / f"plain/empty{number}").mkdir()
    site.volume.put("plain/new", b"new")
    assert site.run() == ["plain/new"]


def test_only_damage_is_called_damage(site, monkeypatch):
    monkeypatch.setattr(sqlite3, "connect", partial(sqlite3.connect, timeout=0))
    with closing(sqlite3.connect(site.store / INVENTORY_FILE)) as other:
        other.executescript("PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE")
        with pytest.raises(ImportRefused, match="locked") as caught:
            site.run()
    assert "damaged" not in str(caught.value.details)


def test_a_damaged_inventory_is_refused_with_a_way_on(site):
    (site.store / INVENTORY_FILE).write_bytes(b"damaged" * 1000)
    with pytest.raises(ImportRefused, match=r"minio-inventory\.db cannot be used"):
        site.run()
