"""The request times of a run around a freeze, as an SVG chart.

The chart has its own background, because an image cannot tell the colour of the page that shows it.
"""

import math
from collections.abc import Sequence

import pygal
from pygal.style import Style

from tools.bench.failures.results import Request, Results

FAULT = "freeze"
NAMES = {"minio": "MinIO"}
#: Garage stalls only if it was reading from the node that freezes, so one line would misrepresent it.
LEFT_OUT = "garage"
#: Readers who are colour-blind can tell these apart.
COLOURS = ("#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9")
TEXT_COLOUR = "#1f2328"
FONT_PX = 13


def drawn(results: Results) -> dict[str, Sequence[Request]]:
    """Return the requests around the freeze, for each store that gets a line."""
    stores = [store for store in results.stores if store != LEFT_OUT]
    return {store: requests for store in stores if (requests := results.requests(store, FAULT))}


def chart(results: Results) -> str:
    """Return a chart with a line for each store, and a dot for each failed request. The run must include a freeze."""
    by_store = drawn(results)
    lines = {NAMES.get(store, store): slowest_by_second(requests) for store, requests in by_store.items()}
    failed = [(one.start_s, one.time_ms) for requests in by_store.values() for one in requests if one.error]
    plot = _empty_plot(results, len(lines))
    for name, points in lines.items():
        plot.add(name, _logarithmic(points), show_dots=False)
    if failed:
        plot.add("failed request", _logarithmic(failed), stroke=False, dots_size=3)
    powers = [power for points in (*lines.values(), failed) for _, power in _logarithmic(points)]
    decades = range(math.floor(min(powers)), math.floor(max(powers)) + 2)
    plot.y_labels = [{"value": power, "label": _duration(10**power)} for power in decades]
    return str(plot.render(is_unicode=True))


def slowest_by_second(requests: Sequence[Request]) -> list[tuple[float, float]]:
    """Return the middle of each second, and the time in ms of the slowest request that started in it."""
    slowest_ms: dict[float, float] = {}
    for request in requests:
        middle_s = math.floor(request.start_s) + 0.5
        slowest_ms[middle_s] = max(request.time_ms, slowest_ms.get(middle_s, 0))
    return sorted(slowest_ms.items())


def _logarithmic(points: Sequence[tuple[float, float]]) -> list[tuple[float, float]]:
    """Scale the times alone. The library's logarithmic scale would apply to both axes."""
    return [(start_s, math.log10(max(time_ms, 1))) for start_s, time_ms in points]


def _duration(time_ms: int) -> str:
    return f"{time_ms} ms" if time_ms < 1000 else f"{time_ms // 1000} s"


def _empty_plot(results: Results, lines: int) -> pygal.XY:
    style = Style(
        background="#fff",
        plot_background="#fff",
        foreground=TEXT_COLOUR,
        foreground_strong=TEXT_COLOUR,
        guide_stroke_color="#afb8c1",
        major_guide_stroke_color="#afb8c1",
        colors=(*(COLOURS[line % len(COLOURS)] for line in range(lines)), TEXT_COLOUR),
        stroke_width=2.5,
        stroke_opacity=1,
        opacity=1,
        font_family="system-ui, sans-serif",
        title_font_size=FONT_PX + 2,
        label_font_size=FONT_PX,
        major_label_font_size=FONT_PX,
        legend_font_size=FONT_PX,
    )
    return pygal.XY(
        title=f"Slowest request of each second while one of {results.nodes} nodes freezes",
        x_labels=[
            {"value": 0, "label": "0 s: freezes"},
            {"value": results.fault_s, "label": f"{results.fault_s:g} s: resumes"},
        ],
        width=720,
        height=280,
        explicit_size=True,
        show_x_guides=True,
        truncate_label=-1,
        truncate_legend=-1,
        style=style,
        no_prefix=True,
        js=[],  # by default, the image loads a script from the web
    )
