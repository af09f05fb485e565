/** How full the nodes are, and how much more fits. */

import { h, tableHead, tableOf } from "../element.js";
import { counted, size } from "../format.js";
import { firstTitle, machineRows } from "./machines.js";

/** @typedef {{fits_bytes: number | null, n: number, limited_by: string[], unknown: string[], shared: string[][], coded_fits_bytes?: number | null, coded_limited_by?: string[], reweighted_fits_bytes?: number | null, freed_fits_bytes?: number | null}} Capacity */

/** @param {{nodes: NodeStatus[], capacity: Capacity | null}} status */
export function capacityParts(status) {
  const { capacity } = status;
  const nodes = machineRows(status);
  const titles = ["Used", "Saved", "Free"];
  const head = tableHead([firstTitle(nodes), "Disk", ...titles], 2, ["", "fill"]);
  const rows = nodes.map((one) =>
    h("tr", {}, h("th", { scope: "row" }, one.node), h("td", { class: "fill" }, fillLevel(one)), spaceFacts(one).slice(0, titles.length).map(([, text]) => h("td", { class: "number" }, text))),
  );
  const table = tableOf(head, rows);
  return [capacity && summary(capacity, nodes), h("div", { class: "scroll capacity" }, table)];
}

/** @param {NodeStatus} one @returns {[string, string][]} titles and values */
export function spaceFacts(one) {
  const known = (/** @type {number | null | undefined} */ bytes) => (one.problem || typeof bytes !== "number" ? "–" : size(bytes));
  return [["Used", known(one.bytes)], ["Saved", known(one.saved_bytes)], ["Free", known(one.free_bytes)], ["Pending compaction", known(one.dead_bytes)]];
}

/** @param {{node: string, disk_bytes: number | null, free_bytes: number | null}} one */
export function fillLevel({ node, disk_bytes: total, free_bytes: free }) {
  if (!total || free === null) return "–";
  const percent = Math.round(100 * (1 - free / total));
  const bar = h("progress", { value: percent, max: 100, "aria-label": `How full the disk of ${node} is` });
  return h("div", {}, bar, h("span", { class: "soft number" }, `${percent} % of ${size(total)}`));
}

/** @param {Capacity} capacity @param {NodeStatus[]} rows */
function summary({ fits_bytes: fits, n, limited_by: limiting, unknown, shared, coded_fits_bytes: coded, coded_limited_by: codedLimiting = [], reweighted_fits_bytes: reweighted, freed_fits_bytes: freed }, rows) {
  const room = fits ? `Room for about ${size(fits)} more` : "No room for more objects";
  const acrossRows = shared.filter((nodes) => !rows.some(({ whole }) => nodes.every((node) => whole?.nodes.includes(node))));
  const remarks = acrossRows.map((nodes) => `${nodes.join(", ")} share a file system.`);
  if (freed) remarks.push(`About ${size(freed)} will fit once the old replicas of moved data are freed.`);
  if (reweighted) remarks.push(`With weights by size, about ${size(reweighted)} would fit.`);
  if (unknown.length) remarks.push(`Free space is unknown for ${unknown.join(", ")} (down)${fits === null ? ", and so is the room for more objects" : ""}.`);
  return h(
    "div",
    {},
    fits !== null && h("p", {}, h("strong", { class: fits ? "" : "bad" }, room), ` with ${counted(n, "replica")}, limited by ${limiting.join(", ")}.`),
    coded ? h("p", {}, h("strong", {}, `Or for ${size(coded)}`), ` of large, erasure-coded objects, limited by ${codedLimiting.join(", ")}.`) : null,
    h("p", { class: "soft" }, remarks.join(" ")),
  );
}
