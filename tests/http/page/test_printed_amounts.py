"""Whatever the console shows as a size, duration or time can be typed into the command."""

import random
from datetime import timedelta, timezone

import pytest

from dynafs.api.durations import parse_duration
from dynafs.api.sizes import parse_size_bytes
from dynafs.api.times import past_ms

pytestmark = pytest.mark.asyncio(loop_scope="session")

NOW_MS = 2_000_000_000_000
FORMAT = """async ([numbers, nowMs]) => {
    const source = document.scripts[0].src.replace(/.*(.ui.assets.*)main.js/, "$1format.js");
    const { ago, counted, duration, moment, size } = await import(source);
    return numbers.map(([bytes, s]) => [
        size(bytes), `${size(bytes)} (${counted(bytes, "byte")})`, duration(s), moment(nowMs - s * 1000),
        ago(nowMs - s * 1000, nowMs),
    ]);
}"""


async def test_formats_of_the_console(open_page) -> None:
    chance, zone = random.Random(42), timezone(timedelta(hours=9))
    numbers = [[chance.getrandbits(chance.randint(1, bits)) for bits in (53, 29)] for _ in range(500)]
    page = await open_page(timezone_id="Asia/Tokyo")
    shown = await page.evaluate(FORMAT, [numbers, NOW_MS])
    for (size_bytes, age_s), (size, exact_size, duration, moment, ago) in zip(numbers, shown, strict=True):
        assert parse_size_bytes(size) == pytest.approx(size_bytes, rel=0.06), size
        assert parse_size_bytes(exact_size) == size_bytes
        assert parse_duration(duration).seconds == pytest.approx(age_s, abs=1 if age_s < 3600 else 60), duration
        assert past_ms(moment, NOW_MS, zone) == NOW_MS - age_s * 1000, moment
        assert (NOW_MS - past_ms(ago, NOW_MS, zone)) / 1000 == pytest.approx(age_s, abs=10, rel=0.5), ago
