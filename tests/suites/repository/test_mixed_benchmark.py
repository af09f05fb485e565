"""`tools/dev bench mixed` takes fair turns, fills only when needed, and reports no figure for a failed load."""

from pathlib import Path

import pytest

from tools.bench.deployed.store import Site, Store
from tools.bench.mixed import build, driver
from tools.bench.mixed.loads import matching
from tools.bench.mixed.results import Results, Turn, figure, markdown
from tools.bench.mixed.turns import Turns
from tools.stress.clients.installation import Missing

#: Notes the store's folder and the command, and fails if that folder has a file with the command's name.
GENERATOR = """#!/bin/sh
for command; do :; done
echo "${PWD##*/} $command" >> ../commands
[ -e "$command" ] && rm "$command" && echo wrong bytes && exit 1
echo '{"operations": 50, "time_s": 2, "slowest_s": 0.1}'
"""


class IdleStore(Store):
    """Has no processes."""

    def start_nodes(self) -> tuple[str, list[int]]:
        raise NotImplementedError

    def start(self, *, is_proxied: bool, is_plain: bool = False) -> None:
        self.url = "http://127.0.0.1"


@pytest.fixture
def drivers(tmp_path, monkeypatch) -> list[driver.Driver]:
    monkeypatch.setattr(driver, "settle", lambda _: True)
    monkeypatch.setattr(driver.os, "sync", lambda: None)
    generator = tmp_path / "generator"
    generator.write_text(GENERATOR)
    generator.chmod(0o700)
    site = Site(tmp_path, "/usr/bin:/bin", 1, "")
    stores = [IdleStore(name, site, number) for number, name in enumerate(("dynafs", "minio"))]
    return [driver.Driver(store, generator, 1) for store in stores]


def commands(folder: Path) -> str:
    return ", ".join((folder / "commands").read_text().splitlines())


def test_loads_run_in_their_own_order_and_once():
    assert matching(["delete", "get_1*", "*_1m"]) == ["get_10m", "mixed_1m", "get_1m", "put_1m", "get_100k", "delete"]


def test_each_round_reverses_the_order_of_the_stores(drivers, tmp_path):
    Turns(Results({}, []), ["get_4k"], 2).run(drivers, ["http"])
    assert commands(tmp_path) == "store0 fill, store0 get, store1 fill, store1 get, store1 get, store0 get"


def test_only_deleted_objects_are_filled_again_and_writes_are_checked(drivers, tmp_path):
    Turns(Results({}, []), ["mixed_4k", "get_4k", "list", "delete"], 1).run(drivers[:1], ["https", "http"])
    each = "mixed, check, get, fill, list, delete, check"
    assert commands(tmp_path).replace("store0 ", "") == f"fill, {each}, {each}"


@pytest.mark.parametrize("command", ["mixed", "check"])
def test_wrong_response_in_one_round_fails_the_load_at_that_store(drivers, tmp_path, command):
    (drivers[0].store.folder / command).touch()
    results = Results({}, ["dynafs", "minio"])
    Turns(results, ["mixed_4k"], 2).run(drivers, ["http"])
    [failure] = results.failures
    assert "wrong bytes" in failure
    assert "| `mixed_4k` | failed | 25 | - |" in markdown(results)
    assert commands(tmp_path).count("store0 fill") == 2


def test_tables_have_medians_and_compare_with_minio_and_the_earlier_commit():
    results = Results({}, ["dynafs", "old", "minio"], ["old"])
    for rate in (100, 900, 400):
        results.add("https", "get_4k", "dynafs", Turn(rate, 2, 30, 1.5))
    results.add("https", "get_4k", "old", Turn(200, 4, 50, 3))
    results.add("https", "get_4k", "minio", Turn(800, 1, 20))
    text = markdown(results)
    assert "| TLS: operations per second | dynafs | old | MinIO | dynafs ÷ MinIO | dynafs ÷ old |" in text
    assert "| `get_4k` | 400 | 200 | 800 | 0.50 | 2.00 |" in text
    assert "| `get_4k` | 2 (1.5) | 4 (3) | 1 | 30 | 50 | 20 |" in text


def test_erasure_coding_is_compared_with_erasure_coding_of_the_earlier_commit():
    results = Results({}, ["dynafs", "old", "dynafs-4+2", "old-4+2"], ["old"])
    assert results.pairs() == [("dynafs", "old"), ("dynafs-4+2", "old-4+2")]


def test_figures_have_no_exponent():
    assert [figure(value) for value in (23291.4, 99.97, 5.126, 0.02051)] == ["23291", "100", "5.13", "0.0205"]


def test_missing_go_library_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr(build, "GOPATH", tmp_path)
    with pytest.raises(Missing, match="golang-go and golang-github-minio-minio-go-v7-dev"):
        build.built_generator(tmp_path)
