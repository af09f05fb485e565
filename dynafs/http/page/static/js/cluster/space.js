/** How much more fits, and what takes the space of the data directories: a stacked bar, its parts, the buckets and the file systems. */

import { call } from "../api.js";
import { h, svg } from "../element.js";
import { count, size } from "../format.js";
import { pollQuietly } from "../repeat.js";
import { capacityParts } from "./capacity.js";
import { withCode } from "./health.js";

/** @typedef {{name: string, title: string, size_bytes: number, remedy: string}} Part */
/** @typedef {{bucket: string, current_bytes: number, versions_bytes: number, uploads_bytes: number, trash_bytes?: number}} BucketSpace */
/** @typedef {{path: string, nodes: string[], own_bytes: number, other_bytes: number, free_bytes: number}} FileSystem */
/** @typedef {{total_bytes: number, parts: Part[], unexplained_bytes: number, buckets: BucketSpace[], file_systems: FileSystem[], notes: string[]}} Space */

const BUCKETS_MAX = 10;
/** The nodes' own files are all grey. @type {Record<string, number>} */
const SERIES = { current: 0, versions: 1, uploads: 2, trash: 6, redundancy: 4, deleted: 3, dead: 5, dead_index: 5 };

/** A measurement makes all nodes look at all their files, so the next one waits for this multiple of its duration. */
const REST = 50;
const REST_MS_MAX = 60_000;

/**
 * Measure from time to time: no event tells that bytes have gone from one part to another, as with a delete that keeps a version.
 *
 * @param {(space: Space | null) => void} show @param {AbortSignal} signal @returns {() => Promise<void>} measures now
 */
export function watchSpace(show, signal) {
  let dueMs = 0;
  const measure = async () => {
    const beganMs = performance.now();
    // The rest of the view is of use without it.
    show(await call("GET", "/v1/space", { signal }).catch(() => null));
    dueMs = beganMs + Math.min(REST * (performance.now() - beganMs), REST_MS_MAX);
  };
  pollQuietly(async () => (performance.now() < dueMs ? undefined : measure()), signal);
  return measure;
}

/** @param {any} status of the ring @param {Space | null} space null if it could not be measured @param {HTMLElement} reclaim the button */
export function spaceSection(status, space, reclaim) {
  return h("section", { class: "space" }, h("h2", {}, "Space"), capacityParts(status), space && usage(space, reclaim));
}

/** @param {Space} space @param {HTMLElement} reclaim */
function usage(space, reclaim) {
  const unexplained = { name: "unexplained", title: "unexplained", size_bytes: space.unexplained_bytes, remedy: "" };
  const parts = [...space.parts, unexplained].filter((one) => one.size_bytes);
  const buckets = space.buckets.slice(0, BUCKETS_MAX).map((one) => sizesRow(one.bucket, [one.current_bytes, one.versions_bytes, one.uploads_bytes, one.trash_bytes ?? 0]));
  const disks = space.file_systems.map((one) => sizesRow(`${one.path} (${one.nodes.join(", ")})`, [one.own_bytes, one.other_bytes, one.free_bytes]));
  const more = space.buckets.length - buckets.length;
  return h(
    "div",
    { class: "usage" },
    h("p", {}, "The data directories take ", h("strong", {}, size(space.total_bytes)), "."),
    space.notes.map((text) => h("p", { class: "attention" }, text)),
    bar(parts),
    table("Part", ["Size"], parts.map(partRow), "What frees it"),
    h("p", { class: "row" }, reclaim),
    buckets.length > 0 && table("Bucket", ["Current", "Old versions", "Incomplete uploads", "Trash"], buckets),
    more > 0 && h("p", { class: "soft" }, withCode(`And ${count(more)} more, which \`dynafs space --json\` lists.`)),
    table("File system of", ["dynafs", "Other programs", "Free"], disks),
  );
}

/** A saving has no width: it narrows the parts that it applies to, which are those before it. @param {Part[]} parts */
function bar(parts) {
  /** @type {{part: Part, width: number}[]} */
  const pieces = [];
  const total = () => pieces.reduce((sum, one) => sum + one.width, 0);
  for (const part of parts) {
    const kept = Math.max(1 + part.size_bytes / (total() || 1), 0);
    if (part.size_bytes > 0) pieces.push({ part, width: part.size_bytes });
    else for (const one of pieces) one.width *= kept;
  }
  const percent = 100 / (total() || 1);
  let end = 0;
  const rectangles = pieces.map(({ part, width }) => {
    const x = end;
    end += width * percent;
    return svg("rect", { x: `${x}%`, width: `${end - x}%`, height: "100%", fill: colour(part), stroke: "var(--page)" }, svg("title", {}, `${part.title}: ${size(part.size_bytes)}`));
  });
  return svg("svg", { class: "space-bar", role: "img", "aria-label": "The parts of the table below, by their share" }, ...rectangles);
}

/** @param {Part} part */
function colour({ name, size_bytes: bytes }) {
  if (bytes < 0) return "none";
  return name in SERIES ? `var(--series-${SERIES[name]})` : "var(--line-strong)";
}

/** @param {Part} part */
function partRow(part) {
  const swatch = svg("svg", { class: "swatch", "aria-hidden": "true" }, svg("rect", { width: "100%", height: "100%", rx: 2, fill: colour(part) }));
  return h(
    "tr",
    {},
    h("th", { scope: "row" }, swatch, part.title),
    h("td", { class: "number" }, `${part.size_bytes < 0 ? "−" : ""}${size(Math.abs(part.size_bytes))}`),
    h("td", { class: "remedy soft" }, withCode(part.remedy)),
  );
}

/** @param {string} name @param {number[]} sizes */
function sizesRow(name, sizes) {
  return h("tr", {}, h("th", { scope: "row" }, name), sizes.map((one) => h("td", { class: "number" }, size(one))));
}

/** @param {string} first @param {string[]} numbers the titles of the columns with sizes @param {HTMLElement[]} rows @param {string} [last] */
function table(first, numbers, rows, last) {
  const titles = numbers.map((text) => h("th", { scope: "col", class: "number" }, text));
  const head = h("tr", {}, h("th", { scope: "col" }, first), titles, last && h("th", { scope: "col", class: "remedy" }, last));
  return h("div", { class: "scroll", tabindex: 0 }, h("table", { class: "table" }, h("thead", {}, head), h("tbody", {}, rows)));
}
