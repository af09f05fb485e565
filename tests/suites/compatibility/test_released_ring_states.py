"""Ring states are encoded, decoded, compared and merged as in 1.1.0, which kept a flag for each wire version."""

import json
import os
import subprocess
import sys

import msgspec

from dynafs.core.wire.checksummed import PREFIX_SIZE_BYTES
from tests.support import ring_histories
from tests.support.releases import release

#: Where the flags of wire versions 6, 7, 8, 10 and 12 stand in an encoded state.
FLAG_POSITIONS = (13, 14, 20, 25, 26)


def flags_in(state):
    fields = msgspec.msgpack.decode(bytes.fromhex(state["bytes"])[PREFIX_SIZE_BYTES:])
    return tuple(fields[position] for position in FLAG_POSITIONS)


async def test_random_forks_give_the_bytes_marks_and_merges_of_the_release(tmp_path):
    old = release("df8fcf46", tmp_path)
    command = [sys.executable, "-P", ring_histories.__file__]
    released = json.loads(subprocess.check_output(command, env={**os.environ, "PYTHONPATH": str(old)}))
    assert released["code"].startswith(str(old))

    for seed, expected in zip(ring_histories.SEEDS, released["histories"], strict=True):
        assert await ring_histories.history(seed) == expected, f"seed {seed}"

    # One number can replace the flags because the release never sets one without those before it.
    states = [state for history in released["histories"] for state in history["states"]]
    assert set(map(flags_in, states)) == {(True,) * count + (False,) * (5 - count) for count in range(6)}
    assert {state["directory_format"] for state in states} == {1, 2, 5, 6, 7, 8, 9}
