/** What clients asked of the nodes during the last hour, and in words what is wrong. */

import { mayOperate } from "../access/allowed.js";
import { call } from "../api.js";
import { health } from "../cluster/health.js";
import { colorsOf } from "../colors.js";
import { fill, h, redraw, setTitle } from "../element.js";
import { byName, count, size } from "../format.js";
import { icon } from "../icons.js";
import { follow, onceFor } from "../repeat.js";
import { auditSearch } from "./audit.js";
import { keyNames, keysIn, showChanges } from "./changes.js";
import { chart } from "./chart.js";
import { activityHead } from "./tabs.js";

/** @param {Context} context */
export function showActivity({ view, signal }) {
  setTitle("Activity");
  const state = h("div");
  const charts = h("div", { class: "charts" });
  const changes = h("section", { class: "changes-section", hidden: true });
  fill(view, activityHead("", mayOperate()), h("div", { class: "view-body activity", tabindex: "0" }, state, charts, mayOperate() && auditSearch(signal), changes));
  const names = onceFor();
  const draw = async () => {
    const [audit, activity, verdict] = await Promise.all([
      mayOperate() && call("GET", "/v1/audit", { signal }),
      call("GET", "/v1/activity", { signal }),
      call("GET", "/v1/status", { signal }),
    ]);
    redraw(state, health(verdict));
    // A chart under the pointer stays as it is until the pointer leaves.
    if (!charts.matches(":hover") || !charts.childElementCount) fill(charts, allCharts(activity));
    if (audit) showChanges(changes, audit.entries, await names(keysIn(audit.entries), () => keyNames(signal)));
  };
  follow(draw, { watch: "activity" }, signal);
}

/** @param {{interval_s: number, nodes: Record<string, NodeActivity>}} activity */
function allCharts({ interval_s, nodes }) {
  const names = Object.keys(nodes).sort(byName);
  if (!names.some((name) => nodes[name].requests.length)) return [nothingYet()];
  const colorOf = colorsOf("nodes", names);
  /** @param {keyof NodeActivity} field */
  const rate = (field) => names.map((name) => ({ name, color: colorOf(name), times: nodes[name].until_unix_ms, values: nodes[name][field].map((value) => value / interval_s) }));
  /** Intervals without requests have no time to show. @param {"p50_ms" | "p99_ms"} field */
  const times = (field) =>
    names.map((name) => {
      const node = nodes[name];
      const busy = node.requests.map((_, i) => i).filter((i) => node.requests[i]);
      return { name, color: colorOf(name), times: busy.map((i) => node.until_unix_ms[i]), values: busy.map((i) => node[field][i]) };
    });
  const perSecond = (/** @type {number} */ value) => `${value < 10 ? Number(value.toFixed(1)) : count(Math.round(value))}/s`;
  const bytesPerSecond = (/** @type {number} */ value) => `${size(Math.round(value))}/s`;
  const ms = (/** @type {number} */ value) => (value < 1000 ? `${Number(value.toPrecision(2))} ms` : `${(value / 1000).toFixed(1)} s`);
  return [
    h("ul", { class: "legend" }, names.map((name) => h("li", {}, h("span", { class: `swatch ${colorOf(name)}` }), name))),
    chart({ title: "Requests", lines: rate("requests"), words: perSecond, isTotal: true }),
    chart({ title: "Failed requests", lines: rate("errors"), words: perSecond, isTotal: true }),
    chart({ title: "Received", lines: rate("received_bytes"), words: bytesPerSecond, isTotal: true }),
    chart({ title: "Sent", lines: rate("sent_bytes"), words: bytesPerSecond, isTotal: true }),
    chart({ title: "Median latency", lines: times("p50_ms"), words: ms }),
    chart({ title: "99th percentile latency", lines: times("p99_ms"), words: ms }),
  ];
}

function nothingYet() {
  return h("div", { class: "empty" }, icon("activity"), h("h2", {}, "Nothing measured yet"), h("p", {}, "Nodes keep their last hour in memory; the first values come within 10 seconds."));
}
