"""A lively sample of files: photos that a browser paints, a PDF that it prints, notes, a table, and code of dynafs."""

import base64
import random
from collections.abc import AsyncIterator
from pathlib import Path

from playwright.async_api import Browser, Page

ROOT = Path(__file__).resolve().parents[2]

#: Paints mountains at a lake, other ones for each seed; returns a data: URL.
PAINT = """
([seed, width, height]) => {
  let state = seed * 7919 + 17;
  const random = () => (state = (state * 48271) % 2147483647) / 2147483647;
  for (let i = 0; i < 9; i += 1) random();
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  const paper = canvas.getContext("2d");
  // Upper sky, horizon, sun, hue and lightness of the nearest ridge.
  const moods = [
    ["#3d74b8", "#d9ecf7", "#fffbe8", 205, 22], ["#34507e", "#f3b184", "#ffe2ae", 222, 17],
    ["#6d9dc5", "#f6e7d2", "#fff6dc", 190, 24], ["#1f3358", "#c98a9b", "#ffd0b5", 230, 14],
  ];
  const [upper, horizon, sun, hue, dark] = moods[Math.floor(random() * moods.length)];
  const shore = height * (0.6 + random() * 0.1);
  const sky = paper.createLinearGradient(0, 0, 0, shore * 0.9);
  sky.addColorStop(0, upper);
  sky.addColorStop(1, horizon);
  paper.fillStyle = sky;
  paper.fillRect(0, 0, width, shore);
  const [x, y] = [width * (0.15 + random() * 0.7), shore * (0.35 + random() * 0.25)];
  const glow = paper.createRadialGradient(x, y, 0, x, y, height * 0.4);
  glow.addColorStop(0, sun);
  glow.addColorStop(0.09, sun);
  glow.addColorStop(0.11, `${sun}66`);
  glow.addColorStop(1, `${sun}00`);
  paper.fillStyle = glow;
  paper.fillRect(0, 0, width, shore);
  const ridges = 5;
  for (let ridge = 0; ridge < ridges; ridge += 1) {
    const near = ridge / (ridges - 1), phase = random() * 9, steep = 1.5 + random() * 2;
    paper.fillStyle = `hsl(${hue} ${22 + 12 * near}% ${70 - (70 - dark) * near}%)`;
    paper.beginPath();
    paper.moveTo(0, shore);
    for (let at = 0; at <= width; at += 2) {
      const place = (at / width) * steep + phase;
      const peak = Math.abs(Math.sin(place * 2.1)) * 0.6 + Math.sin(place * 7.3) * 0.1 + Math.sin(place * 23) * 0.03;
      paper.lineTo(at, shore * (0.62 + 0.3 * near) - peak * shore * 0.3 * (1.1 - near * 0.6) + random() * 2);
    }
    paper.lineTo(width, shore);
    paper.fill();
  }
  paper.save();
  paper.translate(0, shore * 2);
  paper.scale(1, -1);
  paper.filter = "blur(2px)";
  paper.drawImage(canvas, 0, 0, width, shore, 0, 0, width, shore);
  paper.restore();
  const water = paper.createLinearGradient(0, shore, 0, height);
  water.addColorStop(0, `hsl(${hue} 40% 30% / 15%)`);
  water.addColorStop(1, `hsl(${hue} 50% 12% / 75%)`);
  paper.fillStyle = water;
  paper.fillRect(0, shore, width, height - shore);
  const grain = paper.getImageData(0, 0, width, height);
  for (let i = 0; i < grain.data.length; i += 4) {
    const change = (random() - 0.5) * 14;
    for (let part = 0; part < 3; part += 1) grain.data[i + part] += change;
  }
  paper.putImageData(grain, 0, 0);
  return canvas.toDataURL("image/jpeg", 0.88);
}
"""
REPORT = """
<style>
  body { font: 15px/1.6 Georgia, serif; margin: 48px }
  td { border-top: 1px solid #aaa; padding: 4px 24px 4px 0 }
</style>
<h1>Water levels, 2026</h1><p>Monthly means at the north gauge, in metres above the datum. The spring flood came eleven
days later than in the year before, and lasted longer.</p>
<table><tr><td>April<td>2.41<tr><td>May<td>3.07<tr><td>June<td>2.88<tr><td>July<td>2.12</table>
"""
NOTES = """# Lake trip

Two days at the north shore.

- tent and *both* stoves
- **water filter**
- map: see [the trail](https://example.org/trail)

> Up before six: the light is best then.
"""
#: {folder: photos in it}
PHOTOS = {"Lake 2026": 14, "Ridge walk": 6}


async def files(browser: Browser) -> AsyncIterator[tuple[str, str, bytes]]:
    """Yield the bucket's name and path, the content type, and the contents of each file."""
    page = await browser.new_page()
    for i, (folder, count) in enumerate(PHOTOS.items()):
        for number in range(1, count + 1):
            yield f"photos/{folder}/IMG_{4100 + 37 * i + number}.jpg", "image/jpeg", await paint(page, 20 * i + number)
    yield "photos/Lake 2026/notes.md", "text/markdown", NOTES.encode()
    await page.set_content(REPORT)
    report = await page.pdf(format="A5")
    await page.close()
    yield "reports/Water levels 2026.pdf", "application/pdf", report
    yield "reports/levels.csv", "text/csv", _table().encode()
    for path in sorted((ROOT / "dynafs/core/ring").glob("*.py")):
        yield f"source/ring/{path.name}", "text/x-python", path.read_bytes()


async def paint(page: Page, seed: int, width: int = 1500, height: int = 1000) -> bytes:
    """Return a JPEG."""
    address = await page.evaluate(PAINT, [seed, width, height])
    return base64.b64decode(address.partition(",")[2])


def _table() -> str:
    rng = random.Random(1)
    return "day,level_m\n" + "".join(f"{day},{2 + rng.random():.2f}\n" for day in range(1, 366))
