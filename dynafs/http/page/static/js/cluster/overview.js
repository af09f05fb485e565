/** The cluster at a glance: one sentence first, then what stands behind it. */

import { mayOperate } from "../access/allowed.js";
import { call } from "../api.js";
import { fill, h, redraw, setTitle, tableHead, tableOf } from "../element.js";
import { ago, byName, changeInWords, count, counted, duration, moment, size, survivalInWords } from "../format.js";
import { icon } from "../icons.js";
import { noteFailure } from "../notes.js";
import { follow, onceFor } from "../repeat.js";
import { takeBack } from "./change.js";
import { codeSection } from "./coding.js";
import { disksSection } from "./disks.js";
import { censusReader, health } from "./health.js";
import { progressInWords } from "./jobs.js";
import { firstTitle, machineRows, pathOf, waitingNames } from "./machines.js";
import { reclaimButton } from "./reclaim.js";
import { hasRemoved, removedSection } from "./removed.js";
import { ringPicture } from "./ring.js";
import { spaceSection, watchSpace } from "./space.js";

/** @typedef {import("./ring.js").Incoming} Incoming */

/** @param {Context} context */
export function showCluster({ view, signal }) {
  setTitle("Cluster");
  const change = mayOperate() && h("a", { class: "button", href: "/ui/cluster/change" }, icon("edit"), "Change the ring");
  const body = h("div", { class: "view-body cluster" });
  fill(view, h("header", { class: "view-head" }, h("h1", { class: "grow" }, "Cluster"), change), body);
  const history = onceFor();
  /** @type {import("./space.js").Space | null} */
  let space = null;
  let show = () => {};
  const measure = watchSpace((measured) => {
    space = measured;
    show();
  }, signal);
  const lastCensus = censusReader(signal);
  /** @returns {Promise<boolean>} */
  const draw = async () => {
    const [status, verdict] = await Promise.all([call("GET", "/v1/ring/status", { signal }), call("GET", "/v1/status", { signal })]);
    // What a calm cluster has nothing of is not asked for.
    const [census, transfers, hints, rings] = await Promise.all([
      lastCensus(verdict),
      status.step === "stable" ? [] : call("GET", "/v1/ring/transfers", { signal }).then(({ nodes }) => nodes, () => []),
      status.hints ? call("GET", "/v1/hints", { signal }).then((found) => found.hints) : [],
      history(status.version, () => call("GET", "/v1/ring/history", { signal })),
    ]);
    const isAfterRemoval = status.step === "stable" && hasRemoved(status, rings);
    const { former_members: former = [] } = isAfterRemoval ? await call("GET", "/v1/ring/transfers", { signal }).catch(() => ({})) : {};
    const isAnswered = former.length > 0 && verdict.next_step.startsWith("run `dynafs ring transfers --wait` to learn");
    show = () => redraw(body, health(isAnswered ? { ...verdict, next_step: "see the removed nodes below" } : verdict), removedSection(former), nodesSection(status, transfers), disksSection(verdict), moving(status, transfers, draw), status.coding && codeSection(status.coding), copying(status), upkeep(status, verdict), spaceSection(status, space, reclaimButton(signal, measure)), hintsSection(hints), censusSection(census), historySection(rings));
    show();
    // No event reports a change on a removed node, or the progress of an import.
    return verdict.background.length > 0 || Boolean(verdict.import_progress) || former.some((/** @type {{state: string}} */ one) => one.state !== "unknown");
  };
  follow(draw, { watch: "cluster" }, signal);
}

/** @param {any} status @param {Incoming[]} incoming */
function nodesSection(status, incoming) {
  const shown = machineRows(status);
  const head = [firstTitle(shown), "State", "Zone", "Release", "Share", "Started"];
  const rows = shown.map((one) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, h("a", { href: `/ui/${pathOf(one)}` }, one.node)),
      h("td", { class: one.problem ? "bad" : one.is_draining || one.whole?.down.length ? "attention" : "" }, stateInWords(one), downSince(one) && h("div", { class: "soft" }, `${one.absence ? "down since" : "since"} ${downSince(one)}`)),
      h("td", {}, one.zone),
      h("td", {}, one.release || "–"),
      h("td", { class: "number" }, `${(one.share * 100).toFixed(1)} %`),
      h("td", { class: "number", title: one.started_unix_ms ? moment(one.started_unix_ms) : "" }, one.problem ? "–" : ago(one.started_unix_ms)),
    ),
  );
  const table = tableOf(tableHead(head, 4), rows);
  const up = status.nodes.filter((/** @type {NodeStatus} */ one) => !one.problem).length;
  const waiting = waitingNames(status, Object.keys(status.waiting).filter((node) => !status.former?.includes(node)).sort(byName));
  return h(
    "section",
    { class: "ring-and-nodes" },
    ringPicture(shown, incoming, `${up} of ${status.nodes.length}`, "nodes up"),
    h(
      "div",
      { class: "scroll" },
      table,
      waiting.length > 0 &&
        h("p", { class: "soft" }, `${waiting.join(", ")} can join: `, mayOperate() ? h("a", { href: "/ui/cluster/change" }, "add it to the ring") : "an operator can add it to the ring"),
    ),
  );
}

/** @param {NodeStatus} one @returns {string} empty if it is up, or if no node can tell */
function downSince({ down_since_unix_ms: sinceMs, may_be_down_longer: mayBeLonger }) {
  return sinceMs ? `${moment(sinceMs)}${mayBeLonger ? " or earlier" : ""}` : "";
}

/** @param {NodeStatus} one @returns {[string, string][]} the first facts of a node or machine */
export function stateFacts(one) {
  const facts = { State: stateInWords(one), "Down since": downSince(one), Release: one.release ?? "" };
  return Object.entries(facts).filter(([, value]) => value);
}

/** @param {NodeStatus} one */
export function stateInWords(one) {
  if (one.absence === "returning") return "Returning";
  if (one.absence) return one.is_vacated ? "Out, data rebuilt" : "Out";
  if (one.problem) return "Down";
  if (one.is_draining) return "Drained";
  if (one.is_refilling) return "Resyncing";
  if (one.whole?.down.length) return `${one.whole.down.length} of ${one.whole.nodes.length} nodes down`;
  if (one.whole && one.state === "UN") return `Up, ${counted(one.whole.nodes.length, "node")} on ${counted(one.whole.disks, "disk")}`;
  return { N: "Up", J: "Joining", L: "Leaving", M: "Up, data is moving" }[one.state[1]] ?? one.state;
}

/** @param {any} status @param {Incoming[]} incoming @param {() => Promise<unknown>} draw */
function moving(status, incoming, draw) {
  if (status.step === "stable") return null;
  const unfinished = incoming.filter((one) => (one.done ?? 0) < one.partitions);
  const rows = unfinished.map((one) => {
    const stored = status.nodes.find((/** @type {NodeStatus} */ node) => node.node === one.node)?.bytes ?? 0;
    return h(
      "li",
      {},
      h("span", {}, one.node),
      h("progress", { value: one.progress ?? 0, max: 1, "aria-label": `Data that ${one.node} has fetched` }),
      h("span", { class: "number soft" }, one.done === null ? "does not answer" : `about ${Math.floor(100 * (one.progress ?? 0))} %, ${size(stored)} stored`),
    );
  });
  const text = status.step === "moving" ? "The new replica nodes fetch their data." : "All data is in place. The nodes take the new ring into use.";
  return h("section", {}, h("h2", {}, "Moving to the next ring"), h("p", { class: "soft" }, text), h("ul", { class: "moving" }, rows), takeBack(status, draw));
}

/** @param {{nodes: NodeStatus[]}} status */
function copying(status) {
  const rows = status.nodes.flatMap(({ node, transfers = [] }) => transfers.map((one) => jobRow(node, one.job, one)));
  return rows.length ? h("section", {}, h("h2", {}, "Copying between nodes"), h("ul", { class: "moving" }, rows)) : null;
}

/** The long jobs that copy nothing. @param {{nodes: NodeStatus[]}} status @param {{background: import("./disks.js").Work[]}} verdict */
function upkeep(status, { background }) {
  const copied = new Set(status.nodes.flatMap(({ node, transfers = [] }) => transfers.map((one) => `${node} ${one.job}`)));
  const rows = background.filter(({ node, job }) => !copied.has(`${node} ${job}`)).map(({ node, job, transfer }) => jobRow(node, job, transfer));
  return rows.length ? h("section", {}, h("h2", {}, "Background work"), h("ul", { class: "moving" }, rows)) : null;
}

/** @param {string} node @param {string} job @param {import("./jobs.js").Transfer | null} one null if the job cannot tell how far it is */
function jobRow(node, job, one) {
  return h(
    "li",
    {},
    h("span", {}, `${node}, ${job}`),
    h("progress", { ...(one && { value: one.progress ?? 0 }), max: 1, "aria-label": `Progress of ${job} on ${node}` }),
    h("span", { class: "number soft" }, one ? progressInWords(one) : "running"),
  );
}

/** @param {{keeper: string, target: string, count: number, bytes: number, oldest_unix_ms: number}[]} hints */
function hintsSection(hints) {
  if (!hints.length) return null;
  const rows = hints.map((one) =>
    h("li", {}, `${one.keeper} keeps ${counted(one.count, "change")} (${size(one.bytes)}) for ${one.target}, the oldest for ${duration((Date.now() - one.oldest_unix_ms) / 1000)}`),
  );
  return h("section", {}, h("h2", {}, "Waiting for nodes that are away"), h("ul", {}, rows));
}

/** @param {any} census */
function censusSection(census) {
  const start = async () => {
    try {
      await call("POST", "/v1/jobs/census/start");
    } catch (error) {
      noteFailure(error);
    }
  };
  const button = mayOperate() && h("button", { onclick: start }, "Count replicas now");
  const text = census
    ? `${counted(total(census.files), "object")} and ${counted(total(census.chunks), "chunk")}, counted ${ago(census.finished_unix_ms)} in ${duration((census.finished_unix_ms - census.started_unix_ms) / 1000)}.`
    : "A census looks at every node's disk and counts the good replicas of everything.";
  return h("section", { class: "census" }, h("div", {}, h("h2", {}, "Census"), h("p", { class: "soft" }, text), census && protection(census), census && copiesTable(census)), button);
}

/** @param {any} census */
function protection({ forms, survives, hardware, lacking, n }) {
  if (!survives) return null;
  const hasFragments = forms.coded || lacking.some((/** @type {{fragments: number | null}} */ one) => one.fragments !== null);
  const chunks = hasFragments ? `Chunks: ${Object.entries(forms).map(([form, number]) => counted(number, form, form)).join(", ")}. ` : "";
  return h("p", { class: "soft" }, `${chunks}The least protected object ${survivalInWords(survives, hardware, n)}.`);
}

/** @param {Record<string, number>} counts {copies: how many things have so many} */
function total(counts) {
  return Object.values(counts).reduce((sum, one) => sum + one, 0);
}

/** @param {any} census */
function copiesTable({ files, chunks, n }) {
  const numbers = [...new Set([...Object.keys(files), ...Object.keys(chunks)])].sort((a, b) => Number(b) - Number(a));
  if (numbers.length <= 1) return null;
  const rows = numbers.map((copies) =>
    h(
      "tr",
      { class: Number(copies) < n ? "attention" : "" },
      h("th", { scope: "row" }, counted(Number(copies), "replica")),
      h("td", { class: "number" }, count(files[copies] ?? 0)),
      h("td", { class: "number" }, count(chunks[copies] ?? 0)),
    ),
  );
  const head = tableHead(["With", "Objects", "Chunks"], 1);
  return h("table", { class: "table narrow" }, head, h("tbody", {}, rows));
}

/** What became of a ring, in words. @type {Record<string, string>} */
const OUTCOMES = { founded: "", reached: "completed" };

/** @param {{rings: {epoch: number, outcome: string, changes: string[], began_unix_ms: number, ended_unix_ms: number}[]}} history */
function historySection({ rings }) {
  if (rings.length < 2) return null;
  const rows = [...rings].reverse().map((one) => {
    const when = one.ended_unix_ms || one.began_unix_ms;
    const took = one.began_unix_ms && one.ended_unix_ms ? ` in ${duration((one.ended_unix_ms - one.began_unix_ms) / 1000)}` : "";
    return h("li", {}, h("span", {}, one.changes.map(changeInWords).join("; ") || "cluster created"), h("span", { class: "soft", title: when ? moment(when) : "" }, `${OUTCOMES[one.outcome] ?? one.outcome}${took}${when ? `, ${ago(when)}` : ""}`));
  });
  return h("section", {}, h("h2", {}, "History"), h("ol", { class: "history" }, rows));
}
