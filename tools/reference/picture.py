"""The picture of how a PUT travels: four steps from left to right, and the reply below them."""

import math
from collections.abc import Iterator

WIDTH, HEIGHT = 900, 358
#: {class: (colour on light pages, on dark pages)}
COLOURS = {
    "card": ("#ffffff", "#0d1117"),
    "box": ("#f6f8fa", "#161b22"),
    "line": ("#8c959f", "#6e7681"),
    "text": ("#1f2328", "#e6edf3"),
    "soft": ("#59636e", "#9198a1"),
    "first": ("#0969da", "#4493f8"),
    "second": ("#bf5700", "#e3964a"),
    "third": ("#8250df", "#ab7df8"),
    "good": ("#1a7f37", "#3fb950"),
}
CHUNKS = (("first", "a7f3…"), ("second", "19c0…"), ("third", "e52b…"))
RING_X, RING_Y, RING_RADIUS = 508, 162, 58
#: The chunk whose way is drawn lies between n2 and n3 of six nodes; the next three own it.
OWNERS = (3, 4, 5)


def put_picture() -> str:
    """Return the SVG."""
    parts = [_style(), f'<rect class="card edge" x="1" y="1" width="{WIDTH - 2}" height="{HEIGHT - 2}" rx="10"/>']
    parts += [*_client(), *_coordinator(), *_ring(), *_owners(), *_reply()]
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" role="img" aria-labelledby="title">'
    title = "A client sends an object to any node, which cuts it into chunks. Each has three owners; two are enough."
    return "\n".join([head, f'<title id="title">{title}</title>', *parts, "</svg>"]) + "\n"


def _style() -> str:
    return f"""<style>
text {{ font: 14px system-ui, -apple-system, 'Segoe UI', 'DejaVu Sans', sans-serif }}
.step {{ font-weight: 600; font-size: 15px }}
.code {{ font-family: ui-monospace, 'DejaVu Sans Mono', monospace }}
.middle {{ text-anchor: middle }}
.edge {{ stroke-width: 1 }}
.arrow, .ring, .owner {{ fill: none; stroke-width: 2 }}
.ring {{ stroke-width: 3 }}
.owner {{ stroke-width: 5 }}
{_colours(0)}
@media (prefers-color-scheme: dark) {{
{_colours(1)}
}}
</style>"""


def _colours(place: int) -> str:
    line, owner = COLOURS["line"][place], COLOURS["second"][place]
    fills = [f".{name} {{ fill: {colours[place]} }}" for name, colours in COLOURS.items()]
    return "\n".join([*fills, f".edge, .arrow, .ring {{ stroke: {line} }}", f".owner {{ stroke: {owner} }}"])


def _text(x: float, y: float, words: str, kind: str = "text") -> str:
    return f'<text class="{kind}" x="{x:g}" y="{y:g}">{words}</text>'


def _arrow(*points: tuple[float, float]) -> str:
    """Return a line through points with a head at its end; the last part is horizontal or vertical."""
    (x0, y0), (x, y) = points[-2:]
    along, across = (math.copysign(1, x - x0), 0) if y == y0 else (0, math.copysign(1, y - y0))
    way = " ".join(f"{a:g},{b:g}" for a, b in points)
    left = (x - 8 * along + 5 * across, y - 8 * across + 5 * along)
    right = (x - 8 * along - 5 * across, y - 8 * across - 5 * along)
    head = f"{left[0]:g},{left[1]:g} {x:g},{y:g} {right[0]:g},{right[1]:g}"
    return f'<polyline class="arrow" points="{way}"/><polyline class="arrow" points="{head}"/>'


def _step(x: float, number: int, words: str) -> str:
    return _text(x, 38, f"{number}  {words}", "step text middle")


def _client() -> Iterator[str]:
    yield _step(92, 1, "Send")
    yield '<path class="box edge" d="M62 106 h40 l20 20 v84 h-60 z"/><path class="card edge" d="M102 106 v20 h20 z"/>'
    yield _text(92, 178, "3 MB", "soft middle")
    yield _text(92, 234, "photo.jpg", "text middle")
    yield _text(168, 152, "PUT", "soft middle")
    yield _arrow((136, RING_Y), (206, RING_Y))


def _coordinator() -> Iterator[str]:
    yield _step(290, 2, "Cut and hash")
    yield '<rect class="box edge" x="216" y="64" width="148" height="196" rx="8"/>'
    yield _text(290, 90, "any node", "text middle")
    for place, (colour, name) in enumerate(CHUNKS):
        y = 106 + 48 * place
        yield f'<rect class="{colour}" x="238" y="{y}" width="34" height="34" rx="5"/>'
        yield _text(284, y + 22, name, "text code")


def _point(node: float, radius: float = RING_RADIUS) -> tuple[float, float]:
    angle = math.radians(60 * node - 150)
    return RING_X + radius * math.cos(angle), RING_Y + radius * math.sin(angle)


def _ring() -> Iterator[str]:
    yield _step(RING_X, 3, "Ask the ring")
    yield _arrow((376, RING_Y), (424, RING_Y))
    yield f'<circle class="ring" cx="{RING_X}" cy="{RING_Y}" r="{RING_RADIUS}"/>'
    (x0, y0), (x1, y1) = _point(OWNERS[0] - 0.5), _point(OWNERS[-1])
    yield f'<path class="owner" d="M{x0:.1f} {y0:.1f} A{RING_RADIUS} {RING_RADIUS} 0 0 1 {x1:.1f} {y1:.1f}"/>'
    for node in range(1, 7):
        x, y = _point(node)
        yield f'<circle class="{"second" if node in OWNERS else "soft"}" cx="{x:.1f}" cy="{y:.1f}" r="14"/>'
        yield _text(round(x, 1), round(y + 4.5, 1), f"n{node}", "card middle")
    x, y = _point(OWNERS[0] - 0.5, RING_RADIUS + 16)
    yield f'<rect class="second" x="{x - 8:.1f}" y="{y - 8:.1f}" width="16" height="16" rx="3"/>'
    yield _text(RING_X, 260, "three owners for each chunk", "soft middle")


def _owners() -> Iterator[str]:
    yield _step(764, 4, "Store")
    yield _arrow((594, RING_Y), (648, RING_Y))
    for place, node in enumerate(OWNERS):
        y = 64 + 68 * place
        is_done = place < 2
        yield f'<rect class="box edge" x="660" y="{y}" width="208" height="60" rx="8"/>'
        yield f'<rect class="second" x="674" y="{y + 13}" width="34" height="34" rx="5"/>'
        yield _text(691, y + 35, f"n{node}", "card middle")
        yield _text(722, y + 26, "checked, on disk" if is_done else "slow or away", "text")
        yield _text(722, y + 45, "✓ confirmed" if is_done else "catches up by itself", "good" if is_done else "soft")


def _reply() -> Iterator[str]:
    yield _arrow((764, 272), (764, 318), (92, 318), (92, 246))
    yield '<rect class="card" x="112" y="302" width="112" height="32"/>'
    yield _text(168, 323, "201 Created", "step good middle")
    yield '<rect class="card" x="246" y="302" width="496" height="32"/>'
    yield _text(494, 323, "Two are enough. The object's list of chunks is stored the same way.", "text middle")
