"""Small requests are limited by the interpreter, so their Python calls have a budget. A commit that raises a figure
says why; `tools/dev bench calls --functions CASE` shows where the calls are."""

from pathlib import Path

import pytest

from tools.bench.calls import count_calls

#: For 4 KiB, of three nodes together or of one that is alone.
CALLS = {
    "native-put": 942,
    "native-get": 262,
    "s3-put": 997,
    "s3-get": 316,
    "presigned-put": 986,
    "presigned-get": 317,
    "presigned-put-alone": 452,
    "presigned-get-alone": 164,
}
#: For other versions of Python and aiohttp. It applies downwards too, so that a gain is kept.
MARGIN = 0.04


async def test_small_requests_keep_their_budget_of_calls(tmp_path: Path) -> None:
    counted = {case: calls.total() for case, calls in (await count_calls(tmp_path)).items()}
    assert counted == pytest.approx(CALLS, rel=MARGIN)
