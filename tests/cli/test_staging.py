"""`dynafs ring stage`, `plan` and `clear`: what operators see before data moves."""

import json
import re

import pytest

from tests.support.cli.in_process import dynafs
from tests.support.ports import free_port
from tests.support.waiting import until_equal

#: Nodes keep dialling a staged newcomer. A host name would tie up the event loop's threads with slow lookups.
ABSENT = f"127.0.0.1:{free_port()}"
#: (arguments of `ring stage`, its exit code, a part of its error)
IMPOSSIBLE = [
    (["join", "n1"], 1, "join n1: n1 is already a member"),
    (["leave", "n9"], 1, "leave n9: n9 is not a member; members are n1, n2, n3"),
    (["leave", "n1"], 1, "3 replicas need 3 nodes"),
    (["replace", "n1", "n2", "--address", ABSENT], 1, "n2 is already a member"),
    (["join", "n 4", "--address", ABSENT], 2, "is not a node name"),
    (["join", "../x", "--address", ABSENT], 2, "is not a node name"),
    (["replace", "n1", "n/4"], 2, "is not a node name"),
    (["leave", "n/9"], 1, "is not a node name"),
    (["weight", "n1", "inf"], 2, "use a number from 0.001 to 1000000, not inf"),
    (["weight", "n1", "nan"], 2, "use a number from 0.001 to 1000000, not nan"),
    (["weight", "n1", "1e9"], 2, "use a number from 0.001 to 1000000"),
    (["weight", "n1", "--", "-1"], 2, "use a number from 0.001 to 1000000, not -1"),
    (["zone", "n1", ""], 2, "is not a valid name"),
    (["join", "n4"], 1, "start it first, or give the address where peers reach it: --address HOST:PORT"),
    (["join", "n4", "--address", "n4"], 2, "is not HOST:PORT"),
    (["join", "n4", "--address", "n4:0"], 2, "is not HOST:PORT"),
    (["join", "n4", "--weight", "0"], 2, "Invalid value for '--weight'"),
    (["weight", "n1", "heavy"], 2, "Invalid value for 'weight'"),
    (["copies", "2"], 1, "the number of replicas is 3 and cannot be lowered"),
    (["copies", "1"], 1, "`dynafs mirror`"),
    (["copies", "3"], 1, "the number of replicas is 3 already"),
    (["copies", "5"], 1, "5 replicas need 5 nodes; stage 2 more nodes to join first"),
    (["copies", "256"], 1, "at most 255 replicas"),
    (["copies", "0"], 2, "Invalid value for 'N'"),
    (["dance"], 2, "No such command"),
]


async def test_changes_are_staged_shown_everywhere_and_cleared(cluster) -> None:
    """Through any node, by people and scripts; after `clear` nothing is staged."""
    code, out, _ = await dynafs("ring", "plan", url=cluster.url())
    assert (code, out.strip()) == (0, "nothing is staged; the ring stays at epoch 1")
    code, out, _ = await dynafs(
        "ring", "stage", "join", "n4", "--zone", "attic", "--address", ABSENT, url=cluster.url("n2")
    )
    assert code == 0
    assert "join n4" in out
    assert "of all replicas) to n4" in out
    assert "warning: losing zone default leaves" in out
    code, out, _ = await dynafs("ring", "stage", "weight", "n1", "2.5", "--json", url=cluster.url("n3"))
    plan = json.loads(out)
    assert (code, plan["staged"]) == (0, ["join n4", "weight of n1 to 2.5"])
    assert plan["moves"] >= plan["moves_min"] > 0
    assert {node["node"]: node["before"] for node in plan["nodes"]}["n4"] == 0
    assert sum(node["after"] for node in plan["nodes"]) == plan["partitions"] * plan["n"]

    async def hash_at_n1() -> str:
        return json.loads((await dynafs("ring", "plan", "--json", url=cluster.url("n1")))[1])["hash"]

    await until_equal(plan["hash"], hash_at_n1)
    code, out, _ = await dynafs("ring", "clear", url=cluster.url("n1"))
    assert (code, "nothing is staged" in out) == (0, True)


async def test_plan_warns_of_losses(cluster) -> None:
    """With all nodes in one zone, its loss is the loss of all data; with three zones, any one can be lost."""
    for node in ("n1", "n2"):
        code, out, _ = await dynafs("ring", "stage", "zone", node, f"rack-{node}", url=cluster.url())
        assert (code, "warning" in out) == (0, node == "n1")
    assert "all data keeps at least 2 replicas if any one node or zone is lost" in out


async def test_staged_changes_are_shown_briefly_before_they_begin(cluster) -> None:
    """`ring status` lists them. `ring commit` prints a summary before it asks, and one warning for the only zone."""
    _, out, _ = await dynafs("ring", "stage", "weight", "n1", "2", url=cluster.url())
    assert (out.count("warning:"), "all replicas are in zone default" in out) == (1, True)
    _, out, _ = await dynafs("ring", "status", url=cluster.url())
    assert "staged: weight of n1 to 2; `dynafs ring commit` begins" in out
    code, out, err = await dynafs("ring", "commit", url=cluster.url(), data=b"n\n")
    assert (code, "Begin to move data?" in err) == (1, True)
    assert out.startswith("weight of n1 to 2\nmoves: no partition")
    assert (out.count("warning:"), "incoming" in out) == (1, False)


async def test_impossible_changes_are_rejected_with_the_fix(cluster) -> None:
    """Exit code 1 when the cluster rejects a change, 2 for wrong usage; nothing is staged."""
    for arguments, code, problem in IMPOSSIBLE:
        found, _, err = await dynafs("ring", "stage", *arguments, url=cluster.url())
        assert (found, problem in " ".join(err.split())) == (code, True), (arguments, err)
    assert "nothing is staged" in (await dynafs("ring", "plan", url=cluster.url()))[1]


async def test_minority_cannot_stage(cluster) -> None:
    """The error names the nodes that it needs; `ring plan` still works."""
    await cluster.stop("n2", "n3")
    code, _, err = await dynafs("ring", "stage", "join", "n4", "--address", ABSENT, url=cluster.url())
    assert (code, "a majority of n1, n2, n3 must reply" in " ".join(err.split())) == (1, True)
    assert (await dynafs("ring", "plan", url=cluster.url()))[0] == 0


@pytest.mark.parametrize(
    "arguments",
    [
        ["ring", "throttle", "--", "-1"], ["ring", "throttle", "inf"], ["ring", "throttle", "1048577"],
        ["jobs", "--limit", "walk"], ["jobs", "--limit", "walk=inf"], ["jobs", "--limit", "walk=²"],
        ["jobs", "--limit", "walk=-1"], ["jobs", "--limit", "=5"], ["jobs", "--limit", "a/b=5"],
        ["jobs", "--limit", "walk=" + "9" * 5000], ["ring", "stage", "weight", "n1", "inf"],
    ],
    ids=str,
)  # fmt: skip
async def test_invalid_numbers_are_rejected_before_any_request(arguments: list[str]) -> None:
    """Exit code 2 and a message, although no node listens there."""
    code, _, err = await dynafs(*arguments, url=f"http://127.0.0.1:{free_port()}")
    assert code == 2
    assert "Traceback" not in err
    assert "no response from" not in err
    assert re.search(r"Invalid value|use JOB=RATE|name a job", " ".join(err.split())), err
