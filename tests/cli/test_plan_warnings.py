"""A plan has one warning for each kind of risk."""

from tests.support.cli.in_process import dynafs


async def test_growing_from_one_node_suggests_more_copies_once(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()

    async def warnings(*words):
        code, out, err = await dynafs("ring", "stage", *words, url=cluster.url())
        assert code == 0, err
        lines = out.replace("\n  ", " ").splitlines()  # a long warning continues on indented lines
        return [line.removeprefix("warning: ") for line in lines if line.startswith("warning:")]

    def join(number):
        return warnings("join", f"n{number}", "--zone", f"z{number}", "--address", f"127.0.0.{number}:1")

    risk, advice = "every object has one replica, which is lost with its node", "dynafs ring stage copies 3"
    assert await join(2) == [f"{risk}; stage joins until there are 3 nodes, then run: {advice}"]
    assert await join(3) == [f"{risk}; to keep 3, run: {advice}"]
    (two_copies,) = [line for line in await warnings("copies", 2) if line.startswith("losing")]
    assert two_copies.startswith("losing node n1, n2 or n3, or zone default, z2 or z3 leaves up to ")
    for number in range(4, 8):
        merged = [line for line in await join(number) if line.startswith("losing")]
    assert len(merged) == 1
    assert merged[0].startswith("losing any of 7 nodes, or any of 7 zones leaves up to ")
