"""Saved results as an SVG chart: for each row, the ratio of dynafs to the best peer.

The scale is logarithmic, so that twice as good and half as good have bars of the same length. The chart has its own
background: an image cannot tell the colour of the page that shows it.
"""

import math
from xml.sax.saxutils import escape

from tools.bench.peers.results import Results
from tools.bench.peers.rows import outcomes
from tools.bench.peers.tables import NAMES

WIDTH, LEFT, RIGHT, TOP, ROW, BAR, BOTTOM = 720, 236, 590, 64, 24, 14, 34
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 } .title { font-size: 15px; font-weight: 600 }
.muted { fill: #59636e } .page { fill: #fff; stroke: #d1d9e0 } .grid { stroke: #d1d9e0 } .even { stroke: #59636e }
.ahead { fill: #0969da } .behind { fill: #bc4c00 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc } .muted { fill: #9198a1 } .page { fill: #0d1117; stroke: #3d444d } .grid { stroke: #3d444d }
  .even { stroke: #9198a1 } .ahead { fill: #4493f8 } .behind { fill: #f0883e }
}
"""
#: {nodes of each system: title}
TITLES = {
    1: "One node of dynafs against the best of MinIO, Garage and SeaweedFS",
    3: "dynafs against the better of MinIO and Garage",
}


def chart(results: Results) -> str | None:
    """Return the chart; None if no row has a ratio to a peer."""
    compared = [one for one in outcomes(results) if one.row.versus == "peer"]
    bars = [(one.label, score, peer) for one in compared if (score := one.score()) and (peer := one.best_peer)]
    if not bars:
        return None
    powers = [math.log2(score) for _, score, _ in bars]
    low, high = min(-1, math.floor(min(powers))), max(1, math.ceil(max(powers)))
    end = TOP + ROW * len(bars)
    title = TITLES[results.nodes]

    def x_of(power: float) -> float:
        return LEFT + (RIGHT - LEFT) * (power - low) / (high - low)

    parts = [
        f'<rect class="page" x=".5" y=".5" width="{WIDTH - 1}" height="{end + BOTTOM - 1}" rx="6"/>',
        _text(16, 26, title, "title"),
        _text(16, 46, "Right of 1x dynafs is faster, or uses less disk.", "muted"),
        _text(WIDTH - 16, 46, "best peer", "muted", "end"),
    ]
    for power in range(low, high + 1):
        x = x_of(power)
        parts.append(f'<path class="{"grid" if power else "even"}" d="M{x:.1f} {TOP - 4}V{end}"/>')
        parts.append(_text(x, end + 18, f"{2**power}x" if power >= 0 else f"1/{2**-power}", "muted", "middle"))
    for number, ((label, score, peer), reach) in enumerate(zip(bars, powers, strict=True)):
        top, (left, right) = TOP + ROW * number, sorted((x_of(0), x_of(reach)))
        kind, line = "ahead" if score >= 1 else "behind", top + BAR - 2
        parts += [
            _text(16, line, label),
            f'<rect class="{kind}" x="{left:.1f}" y="{top}" width="{max(right - left, 1):.1f}" height="{BAR}"/>',
            _text(right + 6, line, f"{score:.2f}"),
            _text(WIDTH - 16, line, NAMES[peer].partition(",")[0], "muted", "end"),
        ]
    size = f'width="{WIDTH}" height="{end + BOTTOM}" viewBox="0 0 {WIDTH} {end + BOTTOM}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} role="img">\n<title>{title}</title>\n<style>{STYLE}</style>'
    return "\n".join([head, *parts, "</svg>\n"])


def _text(x: float, y: float, text: str, kind: str = "", anchor: str = "start") -> str:
    style = f' class="{kind}"' if kind else ""
    return f'<text{style} x="{x:.1f}" y="{y}" text-anchor="{anchor}">{escape(text)}</text>'
