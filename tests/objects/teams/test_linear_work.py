"""The work for many keys, groups, policies and rules follows their number. `tools/dev bench growth` times it."""

import asyncio
import sys
import tomllib
import tracemalloc
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import pytest

from dynafs.api.spec import BucketSpec, GroupSpec, KeySpec, PolicySpec, Spec
from dynafs.cli.spec.reading import SpecFile
from dynafs.cli.spec.toml_text import line_numbers
from dynafs.config.loading import read_tables
from dynafs.core.access.key import ROOT_KEY
from dynafs.errors import ConfigError, NotSafe, ReadQuorumLost, RequestInvalid
from tests.support.policy_documents import key_document, statement
from tests.support.team_nodes import SECRET, in_office, reads
from tools.bench import growth
from tools.bench.counted_cluster import with_cluster


@contextmanager
def counted_calls():
    """Count the calls of Python functions by their qualified names."""
    calls = Counter()
    sys.setprofile(lambda frame, event, _: event == "call" and calls.update([frame.f_code.co_qualname]))
    try:
        yield calls
    finally:
        sys.setprofile(None)


def work_of(case, size):
    """Return how often a case lists the records, and how often it writes that of `user`."""

    async def run(cluster):
        work = await case(cluster.services, size)
        records, counts = cluster.services.key_records, Counter()
        stamps, write = records.stamps, records.write
        records.stamps = lambda *given: counts.update(["listings"]) or stamps(*given)
        records.write = lambda record, *given, **named: counts.update([record.id]) or write(record, *given, **named)
        await work()
        return counts["listings"], counts["user"]

    return with_cluster(1, run, partitions=16)


@pytest.mark.parametrize(
    ("case", "expected"),
    [
        (growth.first_denies, (3, 0)),
        (growth.pruned_policies, (3, 0)),
        (growth.new_accounts, (1, 2)),
        (growth.pruned_accounts, (1, 1)),
    ],
)
def test_listings_and_writes_of_the_parent_do_not_grow(case, expected):
    assert work_of(case, 20) == expected


@in_office
async def test_first_denies_of_one_apply_reach_every_node_or_are_refused(office):
    n1 = office.n1
    users = ("one", "two")
    keys = {name: KeySpec(secret=SECRET, grants={"demo": ("read",)}) for name in users}
    await growth.apply(n1, Spec({}, keys, policies={name: growth.policy("Allow", name) for name in users}))
    denial = PolicySpec(policy=key_document(statement("Deny")))
    plan = await n1.provisioner.plan(Spec(policies=dict.fromkeys(users, denial)), ROOT_KEY, prune=False)
    await office.isolate_n3()
    for name in users:
        await n1.teams.change_policies(name, attach=[name])
    with pytest.raises(NotSafe, match="first Deny"):
        await n1.provisioner.apply(plan, [])
    assert [await reads(office.n3, name) for name in users] == [True, True]
    await office.heal()
    assert (await n1.provisioner.apply(plan, [])).is_complete
    office.world.partition(["n1", "n2"])
    await asyncio.sleep(5.0)
    for name in users:
        assert not await reads(n1, name)
        with pytest.raises(ReadQuorumLost):
            await reads(office.n3, name)


def test_keys_are_tried_only_on_the_locked_buckets_that_they_may_reach():
    buckets = growth.names("bucket", 12)
    keys = {f"of-{name}": KeySpec(secret=SECRET, grants={name: ("admin",)}) for name in buckets}
    keys |= {
        name: KeySpec(secret=SECRET, policy=key_document(statement(action="s3:*", resource=resource)))
        for name, resource in {
            "bucket-2": "${aws:username}",
            "bucket-3": "${aws:username}",
            "ones": "bucket-1?",
        }.items()
    }
    keys["prefix"] = KeySpec(secret=SECRET, grants={"bucket-1*": ("admin",), "bucket-5": ("write",)})

    async def run(cluster):
        await growth.apply(cluster.services, Spec(dict.fromkeys(buckets, BucketSpec(object_lock=True))))
        with counted_calls() as calls:
            plan = await cluster.services.provisioner.plan(Spec({}, keys), ROOT_KEY, prune=False)
        return calls["is_lock_admin"], {one.at[1]: one.message for one in plan.warnings}

    tries, warnings = with_cluster(1, run, partitions=16)
    named = {key_id: text.partition(" locked ")[2].partition(", so")[0] for key_id, text in warnings.items()}
    assert named == {
        **{f"of-{name}": f"bucket {name}" for name in buckets},
        **{name: f"bucket {name}" for name in ("bucket-2", "bucket-3")},
        "ones": "buckets bucket-10, bucket-11",
        "prefix": "buckets bucket-1, bucket-10, bucket-11",
    }
    assert tries < 3 * len(buckets)


@in_office
async def test_policy_that_groups_share_counts_once_and_allows_unless_all_are_disabled(office):
    groups = {name: GroupSpec(members=("ann",), policies=("reads",), disabled=True) for name in ("a", "b", "z")}
    await growth.apply(office.n1, Spec(groups=groups | {"team": GroupSpec(members=("ann",), policies=("reads",))}))
    assert len((await office.caller("ann")).parsed_policy.statements) == 1
    assert await reads(office.n1, "ann")
    await office.n1.teams.remove_members("staff", ["ann"])
    await office.n1.teams.remove_members("team", ["ann"])
    assert not await reads(office.n1, "ann")


@pytest.mark.parametrize("field", ["groups", "policies"])
def test_too_many_references_are_refused_before_any_is_added(field):
    def spec(count):
        names = growth.names("name", count)
        if field == "groups":
            return Spec({}, {"user": growth.USER}, groups=dict.fromkeys(names, GroupSpec(members=("user",))))
        policies = dict.fromkeys(names, growth.policy("Allow", "folder"))
        return Spec({}, {"user": KeySpec(secret=SECRET, policies=names)}, policies=policies)

    async def run(cluster):
        await cluster.services.provisioner.plan(spec(500), ROOT_KEY, prune=False)
        with counted_calls() as calls, pytest.raises(RequestInvalid, match="at most 500"):
            await cluster.services.provisioner.plan(spec(501), ROOT_KEY, prune=False)
        return calls["with_reference"]

    assert with_cluster(1, run, partitions=16) == 0


def test_refusal_of_many_rules_parses_the_file_twice(monkeypatch):
    text = "[buckets.demo]\nlifecycle = [\n" + "{ expire_days = 1 },\n" * 150 + "]\n"
    sizes, loads = [], tomllib.loads
    monkeypatch.setattr(tomllib, "loads", lambda part: sizes.append(len(part)) or loads(part))
    file = SpecFile("store.toml", text, Path())
    assert file.describe(file.problems)[0].startswith("store.toml:2: buckets.demo.lifecycle")
    assert sum(sizes) == 2 * len(text)


def test_punctuation_in_strings_and_comments_is_no_structure():
    dots = "." * 40
    lines = [f'a = "[{dots}\\"" # [ \' {dots}', f"b = '''{{\n'{dots}''''", f'c = """\\"""\n]{dots}"""""', "d = '\\'"]
    text = "\r\n".join([*lines, "e = [1.5,\n2.5]", f'["{dots}".x]', "f = 1"])
    assert "not valid" not in str(SpecFile("store.toml", text, Path()).problems)
    assert list(line_numbers(text).values()) == [1, 2, 4, 6, 7, 9, 9, 10]


@pytest.mark.parametrize("form", ["{} = 1", "[{}]", "x = {{ {} = 1 }}"])
def test_long_dotted_key_is_refused_in_little_memory(form, tmp_path):
    path = tmp_path / "file.toml"
    path.write_text(form.format(".".join(["a"] * 16)))
    assert read_tables(path)
    path.write_text("\n" + form.format(" . ".join(['"a"', "a"] * 750)))
    with pytest.raises(ConfigError, match=r"16 parts \(at line 2\)"):
        read_tables(path)
    text = path.read_text()
    tracemalloc.start()
    try:
        [problem] = SpecFile("store.toml", text, Path()).problems
        assert tracemalloc.get_traced_memory()[1] < 100_000
    finally:
        tracemalloc.stop()
    assert "16 parts" in problem.message
