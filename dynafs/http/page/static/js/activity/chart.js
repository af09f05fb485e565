/** A small chart: one line per node over the last minutes, and what the lines say under the pointer. */

import { fill, h, svg } from "../element.js";

const WIDTH = 600;
const HEIGHT = 100;
/** The chart shows at least this much time, so that the first minutes do not look like a whole hour. */
const SPAN_MIN_MS = 10 * 60 * 1000;

/**
 * @typedef {object} Line
 * @property {string} name of the node
 * @property {string} color a CSS class
 * @property {number[]} times Unix milliseconds, ascending
 * @property {number[]} values
 *
 * @typedef {{title: string, lines: Line[], words: (value: number) => string, isTotal?: boolean}} ChartOptions
 *   isTotal: the values of nodes add up
 */

/** @param {ChartOptions} options @returns {HTMLElement} */
export function chart({ title, lines, words, isTotal = false }) {
  const until = Math.max(...lines.map((line) => line.times.at(-1) ?? 0)) || Date.now();
  const since = Math.min(until - SPAN_MIN_MS, ...lines.map((line) => line.times[0] ?? until));
  const top = Math.max(...lines.flatMap((line) => line.values), 0);
  const last = lines.map((line) => line.values.at(-1) ?? 0);
  const now = words(isTotal ? last.reduce((sum, one) => sum + one, 0) : Math.max(...last, 0));
  const picture = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": `${title}: ${now} now, at most ${words(top)}` });
  const x = (/** @type {number} */ time) => ((time - since) / (until - since || 1)) * WIDTH;
  const y = (/** @type {number} */ value) => HEIGHT - 1 - (value / (top || 1)) * (HEIGHT - 4);
  for (const { color, times, values } of lines) {
    const points = times.map((time, i) => `${x(time).toFixed(1)},${y(values[i]).toFixed(1)}`);
    // A line of one point is not drawn; one from a point to itself is a dot.
    if (points.length === 1) points.push(points[0]);
    picture.append(svg("polyline", { points: points.join(" "), class: color }));
  }
  const reading = h("span", { class: "reading soft" });
  const plot = h("div", { class: "plot", "data-top": words(top) }, picture);
  plot.addEventListener("pointermove", (event) => {
    const { left, width } = plot.getBoundingClientRect();
    const at = since + ((event.clientX - left) / width) * (until - since);
    fill(reading, `${minutesBefore(until, at)}: ${lines.map((line) => `${line.name} ${words(valueAt(line, at))}`).join(", ")}`);
  });
  plot.addEventListener("pointerleave", () => fill(reading, ""));
  return h(
    "figure",
    { class: "chart" },
    h("figcaption", {}, h("h2", {}, title), h("strong", {}, now), reading),
    plot,
    h("div", { class: "axis soft" }, h("span", {}, minutesBefore(until, since)), h("span", {}, "now")),
  );
}

/** @param {number} until @param {number} time @returns {string} */
function minutesBefore(until, time) {
  const minutes = Math.round((until - time) / 60000);
  return minutes ? `${minutes} min ago` : "now";
}

/** @param {Line} line @param {number} at @returns {number} the value of the interval that a time lies in */
function valueAt({ times, values }, at) {
  const index = times.findIndex((time) => time >= at);
  return values[index < 0 ? values.length - 1 : index] ?? 0;
}
