/** The ring as a picture: an arc for each node, as long as its share; a second arc grows while partitions move. */

import { colorsOf } from "../colors.js";
import { svg } from "../element.js";
import { byName, count, size } from "../format.js";

const RADIUS = 78;
const WIDTH = 22;
const GAP = 0.018;

/** @typedef {{node: string, partitions: number, done: number | null, progress?: number}} Incoming one row of /v1/ring/transfers */

/**
 * Return the picture. Screen readers get the table beside it.
 *
 * @param {NodeStatus[]} nodes @param {Incoming[]} incoming @param {string} center what is written in the middle
 * @param {string} below
 * @param {string[]} [zones] all that have a colour: pictures beside each other share them
 */
export function ringPicture(nodes, incoming, center, below, zones = zonesOf(nodes)) {
  const picture = svg("svg", { class: "ring", viewBox: "-100 -100 200 200", "aria-hidden": "true" });
  const colorOf = colorsOf("zones", zones);
  const whole = nodes.reduce((sum, one) => sum + one.partitions, 0) || 1;
  let start = -Math.PI / 2;
  for (const one of nodes) {
    const end = start + (2 * Math.PI * one.partitions) / whole;
    const group = svg("g", { class: one.state.startsWith("U") ? colorOf(one.zone) : "down" });
    group.append(svg("title", {}, `${one.node}: ${count(one.partitions)} replicas of partitions, ${size(one.bytes)}, zone ${one.zone}`));
    if (end > start) group.append(arc(start, end, RADIUS, WIDTH));
    const pulls = incoming.filter((pull) => (one.whole?.nodes ?? [one.node]).includes(pull.node));
    const wanted = pulls.reduce((sum, pull) => sum + pull.partitions, 0);
    const done = pulls.reduce((sum, pull) => sum + pull.partitions * (pull.progress ?? 0), 0);
    if (wanted) group.append(arc(start, start + (end - start) * (done / wanted), RADIUS + 17, 5));
    const middle = (start + end) / 2;
    if (end - start > 0.2) {
      const place = { x: RADIUS * Math.cos(middle), y: RADIUS * Math.sin(middle), class: "name" };
      group.append(svg("text", place, one.node.length > 7 ? `${one.node.slice(0, 6)}…` : one.node));
    }
    picture.append(group);
    start = end;
  }
  picture.append(svg("text", { class: "center", y: -2 }, center), svg("text", { class: "below", y: 16 }, below));
  return picture;
}

/** @param {{zone: string}[]} nodes @returns {string[]} */
export function zonesOf(nodes) {
  return [...new Set(nodes.map((one) => one.zone))].sort(byName);
}

/** @param {number} from @param {number} to radians @param {number} radius @param {number} width */
function arc(from, to, radius, width) {
  const isWhole = to - from > 2 * Math.PI - 0.001;
  if (isWhole) return svg("circle", { r: radius, "stroke-width": width, class: "arc" });
  const [a, b] = [from + GAP / 2, Math.max(from + GAP / 2, to - GAP / 2)];
  const point = (/** @type {number} */ at) => `${(radius * Math.cos(at)).toFixed(2)} ${(radius * Math.sin(at)).toFixed(2)}`;
  const isLarge = b - a > Math.PI ? 1 : 0;
  return svg("path", { d: `M${point(a)}A${radius} ${radius} 0 ${isLarge} 1 ${point(b)}`, "stroke-width": width, class: "arc" });
}
