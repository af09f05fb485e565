/** One machine: its disks and nodes, and taking them out of service together. */

import { call } from "../api.js";
import { factList, fill, h, redraw, setTitle, tableHead, tableOf } from "../element.js";
import { breadcrumb } from "../fields.js";
import { size } from "../format.js";
import { follow } from "../repeat.js";
import { spaceFacts } from "./capacity.js";
import { machineRows, pathOf } from "./machines.js";
import { actions } from "./node.js";
import { stateFacts, stateInWords } from "./overview.js";

/** @param {Context} context */
export function showMachine({ view, route, signal }) {
  const name = route.parts[0] ?? "";
  setTitle(name);
  const body = h("div", { class: "view-body cluster" });
  const crumbs = breadcrumb("Cluster", "/ui/cluster", name, `/ui/machines/${encodeURIComponent(name)}`);
  fill(view, h("header", { class: "view-head" }, crumbs), body);
  let draws = 0;
  const draw = async () => {
    const number = (draws += 1);
    const status = await call("GET", "/v1/ring/status", { signal });
    // What was read before an order must not replace its result.
    if (number !== draws) return;
    const row = machineRows(status).find((one) => one.machine === name);
    const nodes = status.nodes.filter((/** @type {NodeStatus} */ one) => one.machine === name);
    redraw(body, row?.whole ? [facts(row), nodesTable(nodes), !row.problem && actions(row, draw, signal)] : h("div", { class: "empty" }, h("h2", {}, `The ring has no machine ${name}`)));
  };
  follow(draw, { watch: "cluster" }, signal);
}

/** @param {NodeStatus} row */
function facts(row) {
  const rows = [...stateFacts(row), ["Zone", row.zone], ["Share", `${(row.share * 100).toFixed(1)} %`], ...spaceFacts(row)];
  return factList(rows);
}

/** @param {NodeStatus[]} nodes */
function nodesTable(nodes) {
  const head = tableHead(["Node", "State", "Disk", "Used", "Free on the disk"], 3);
  const rows = nodes.map((one) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, h("a", { href: `/ui/${pathOf(one)}` }, one.node)),
      h("td", { class: one.problem ? "bad" : one.is_draining ? "attention" : "" }, stateInWords(one)),
      h("td", {}, one.path || one.disk || "–"),
      [one.bytes, one.free_bytes].map((bytes) => h("td", { class: "number" }, one.problem || bytes === null ? "–" : size(bytes))),
    ),
  );
  return h("section", { class: "scroll" }, tableOf(head, rows));
}
