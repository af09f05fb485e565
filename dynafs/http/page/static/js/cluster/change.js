/** Changing the ring in three steps: what should change, what that takes, and yes. */

import { mayOperate } from "../access/allowed.js";
import { ApiError, call } from "../api.js";
import { fill, h, redraw, setTitle } from "../element.js";
import { breadcrumb } from "../fields.js";
import { byName, changeInWords, counted, size } from "../format.js";
import { icon } from "../icons.js";
import { ask, confirmByTyping, note, noteFailure } from "../notes.js";
import { follow, onceFor } from "../repeat.js";
import { go } from "../router.js";
import { asSentence, plannedCode } from "./coding.js";
import { withCode } from "./health.js";
import { waitingNames } from "./machines.js";
import { ringPicture, zonesOf } from "./ring.js";

/** @typedef {{node: string, zone: string, weight: number, before: number, after: number, incoming: number, incoming_bytes: number}} PlannedNode */

/** @param {Context} context */
export function showChange({ view, signal }) {
  setTitle("Change the ring");
  const body = h("div", { class: "view-body cluster" });
  const crumbs = breadcrumb("Cluster", "/ui/cluster", "Change the ring", "/ui/cluster/change");
  fill(view, h("header", { class: "view-head" }, crumbs), body);
  const planned = onceFor();
  let draws = 0;
  const draw = async () => {
    const number = (draws += 1);
    const status = await call("GET", "/v1/ring/status", { signal });
    // Planning takes a large cluster seconds, and every write is an event.
    const basis = JSON.stringify([status.version, status.waiting, status.nodes.map((/** @type {NodeStatus} */ one) => [one.state, one.free_bytes?.toPrecision(2)])]);
    const plan = await planned(basis, () => call("GET", "/v1/ring/plan", { signal }).catch(unusable));
    // What was read before an order must not replace its result.
    if (number !== draws) return;
    const steps = plan.problem ? [unusableSection(status, plan.problem, again)] : [stageSection(status, plan, again), ...(plan.staged.length ? [planSection(status, plan), commitSection(plan)] : [])];
    redraw(body, status.step !== "stable" && h("section", { "data-key": "moving" }, h("h2", {}, "The ring is changing"), takeBack(status, again)), steps);
  };
  const again = () => draw().catch(noteFailure);
  follow(draw, { watch: "cluster" }, signal);
}

/** A change that was taken back can leave staged ones that depended on it. @param {unknown} error */
function unusable(error) {
  if (error instanceof ApiError && error.code === "staged_unusable") return { problem: error.message };
  throw error;
}

/** @param {any} status @param {string} problem @param {() => Promise<void>} draw */
function unusableSection(status, problem, draw) {
  const staged = h("p", { class: "row" }, `Staged: ${status.staged.map(changeInWords).join("; ")}`, h("button", { onclick: () => clear(draw) }, "Discard these changes"));
  return h("section", {}, heading(1, "Choose changes"), h("p", { class: "attention" }, withCode(problem)), staged);
}

/** The offer to cancel a running change, if the node would accept that. @param {any} status @param {() => Promise<unknown>} draw */
export function takeBack(status, draw) {
  const cancel = async () => {
    const isDone = await ask({
      title: "Take the change back", submit: "Take it back", isDanger: true,
      content: [h("p", {}, "The ring stays as it was. Keep nodes that were joining running until the cluster page says that they can be stopped.")],
      read: () => call("POST", "/v1/ring/cancel"),
    });
    if (!isDone) return;
    note("The change was taken back");
    await draw().catch(noteFailure);
  };
  if (!status.can_cancel) return h("p", { class: "soft" }, "This change cannot be taken back now.");
  return h("p", { class: "row" }, "Until its data has moved, this change can be taken back.", mayOperate() && h("button", { onclick: cancel }, "Take it back…"));
}

/** @param {any} json @param {() => Promise<void>} draw */
async function stage(json, draw) {
  try {
    await call("POST", "/v1/ring/stage", { json });
  } catch (error) {
    noteFailure(error);
  }
  await draw();
}

/** @param {any} status @param {any} plan @param {() => Promise<void>} draw */
function stageSection(status, plan, draw) {
  const waiting = Object.keys(status.waiting).sort(byName).filter((node) => !plan.staged.some((/** @type {string} */ one) => one === `join ${node}` || one.endsWith(` by ${node}`)));
  const former = waiting.filter((node) => status.former?.includes(node));
  const joins = waitingNames(status, waiting.filter((node) => !former.includes(node))).map((node) => h("button", { class: "primary", "data-key": node, onclick: () => stage({ kind: "join", node }, draw) }, icon("add"), `Add ${node}`));
  const rows = plan.nodes.map((/** @type {PlannedNode} */ one) =>
    h(
      "li",
      { "data-key": one.node },
      h("strong", {}, one.node),
      h("span", { class: "soft" }, `${one.zone}, weight ${one.weight}`),
      h("button", { onclick: () => reweigh(one, draw) }, "Weight…"),
      h("button", { onclick: () => stage({ kind: "leave", node: one.node }, draw) }, "Remove"),
    ),
  );
  const code = plan.coding?.code;
  const staged = plan.staged.map((/** @type {string} */ text) => h("li", {}, icon("check"), changeInWords(text)));
  return h(
    "section",
    {},
    heading(1, "Choose changes"),
    staged.length > 0 && h("ul", { class: "staged" }, staged, h("li", {}, h("button", { onclick: () => clear(draw) }, "Discard these changes"))),
    h("ul", { class: "members" }, rows),
    h("p", { class: "row" }, copiesInWords(plan), h("button", { onclick: () => raiseCopies(plan, draw) }, "More replicas…")),
    h("p", { class: "row" }, codeInWords(plan), h("button", { onclick: () => stage({ kind: "code", code: code ? "off" : "4+2" }, draw) }, code ? (plan.coding.code_before ? "Turn the code off" : "Leave it off") : "Use code 4+2")),
    h("p", { class: "row" }, weightsInWords(status), h("button", { onclick: () => stage({ kind: "weights" }, draw) }, "Follow disk sizes")),
    former.map((node) => h("p", { class: "row" }, h("span", {}, `${node} has left. `, h("a", { href: "/ui/cluster" }, "The cluster page"), " says whether its disk is still needed."), h("button", { onclick: () => stage({ kind: "join", node }, draw) }, `Add ${node} again`))),
    joins.length > 0 ? h("p", { class: "row" }, joins) : h("p", { class: "soft" }, "To add a node, run ", h("code", {}, "dynafs join-token"), " on a member and ", h("code", {}, "dynafs serve --data DIR --join TOKEN"), " on the new machine. It then appears here."),
  );
}

/** @param {any} status */
function weightsInWords({ capacity }) {
  const room = capacity?.reweighted_fits_bytes;
  return room ? `With weights by size, about ${size(room)} more would fit` : "A node's share of the data follows its weight";
}

/** @param {any} plan */
function copiesInWords({ n, n_before, coding }) {
  const before = n_before ?? n;
  const now = `${counted(before, "replica")} of ${coding?.code_before ? "small and compressible objects" : "every object"}`;
  return n === before ? now : `${now}; ${n} after the commit`;
}

/** @param {any} plan */
function codeInWords({ coding }) {
  const { code = "", code_before: before = "" } = coding ?? {};
  const now = before ? `Large objects use the erasure code ${before}` : "No erasure code";
  return code === before ? now : `${now}; ${code || "none"} after the commit`;
}

/** @param {PlannedNode} one @param {() => Promise<void>} draw */
async function reweigh({ node, weight }, draw) {
  const field = h("input", { type: "number", min: 0.001, max: 1e6, step: "any", value: weight, required: true, autofocus: true });
  const hint = h("span", { class: "soft" }, "A node of weight 2 holds twice as much as one of weight 1.");
  const json = await ask({
    title: `Weight of ${node}`, submit: "Set",
    content: [h("label", { class: "field" }, h("span", {}, "Weight"), field, hint)],
    read: () => ({ kind: "weight", node, weight: Number(field.value) }),
  });
  if (json) await stage(json, draw);
}

/** @param {any} plan @param {() => Promise<void>} draw */
async function raiseCopies(plan, draw) {
  const least = plan.n_before + 1;
  const field = h("input", { type: "number", min: least, step: 1, value: Math.max(least, Math.min(3, plan.nodes.length)), required: true, autofocus: true });
  const hint = h("span", { class: "soft" }, "Each replica needs a disk of its own, so add the nodes first. The number cannot be lowered again.");
  const json = await ask({
    title: "Replicas of every object", submit: "Set",
    content: [h("label", { class: "field" }, h("span", {}, "Replicas"), field, hint)],
    read: () => ({ kind: "copies", copies: Number(field.value) }),
  });
  if (json) await stage(json, draw);
}

/** @param {() => Promise<void>} draw */
async function clear(draw) {
  try {
    await call("POST", "/v1/ring/clear");
  } catch (error) {
    noteFailure(error);
  }
  await draw();
}

/** @param {any} status @param {any} plan */
function planSection(status, plan) {
  const states = new Map(status.nodes.map((/** @type {any} */ one) => [one.node, one]));
  /** @param {"before" | "after"} when @param {string} below */
  const picture = (when, below) => {
    const nodes = plan.nodes.filter((/** @type {PlannedNode} */ one) => one[when]);
    const rows = nodes.map((/** @type {PlannedNode} */ one) => ({ ...states.get(one.node), ...one, state: "UN", partitions: one[when], bytes: 0 }));
    return ringPicture(rows, [], String(nodes.length), below, zonesOf(plan.nodes));
  };
  // The reassuring ones count replicas on the members that are down.
  const losses = lossesInWords(plan.losses).filter(({ isGrave }) => isGrave || !plan.down?.length);
  return h(
    "section",
    {},
    heading(2, "Review the plan"),
    h("div", { class: "before-after" }, picture("before", "nodes now"), icon("right"), picture("after", "nodes then")),
    h("p", {}, movesInWords(plan)),
    plan.coding && plannedCode(plan.coding),
    plan.quorums.length > 0 && h("p", {}, `Replicas go from ${plan.n_before} to ${plan.n} and cannot be lowered again.`),
    plan.quorums.map((/** @type {any} */ one) => h("p", {}, quorumInWords(one))),
    plan.warnings.map((/** @type {string} */ text) => h("p", { class: "attention" }, withCode(asSentence(text)))),
    !plan.coding && h("ul", { class: "losses" }, losses.map(({ text, isGrave }) => h("li", { class: isGrave ? "attention" : "" }, icon(isGrave ? "warning" : "check"), text))),
  );
}

/** @param {any} plan */
function movesInWords({ moves, moves_bytes: bytes, coding }) {
  const slots = coding?.slot_moves ? `, with ${counted(coding.slot_moves, "slot")} of fragments` : "";
  if (!moves && !slots) return coding?.effects.length ? "Objects stay readable and writable." : "No data moves.";
  return `${counted(moves, "replica of a partition moves", "replicas of partitions move")}${slots}, about ${size(bytes)}. Objects stay readable and writable.`;
}

/** @param {{r: number, w: number, r_before: number, w_before: number, is_default: boolean, bucket_count: number, buckets: string[]}} one */
function quorumInWords(one) {
  const more = one.bucket_count - one.buckets.length;
  const names = [...(one.is_default ? ["new buckets"] : []), ...one.buckets, ...(more ? [`${more} more`] : [])];
  return `In ${new Intl.ListFormat("en").format(names)}, a read will need ${counted(one.r, "node", "nodes")} (now ${one.r_before}) and a write ${one.w} (now ${one.w_before}).`;
}

/** @param {number} step @param {string} text */
function heading(step, text) {
  return h("h2", { class: "step" }, h("span", {}, step), text);
}

/**
 * What is left of every file when a node or zone is lost after the change, the worst first.
 *
 * @param {{kind: string, name: string, copies: Record<string, number>}[]} losses
 */
function lossesInWords(losses) {
  /** @type {Map<number, string[]>} */
  const byCopies = new Map();
  for (const { kind, name, copies } of losses) {
    const least = Math.min(...Object.keys(copies).map(Number));
    byCopies.set(least, [...(byCopies.get(least) ?? []), `${kind} ${name}`]);
  }
  return [...byCopies].sort(([a], [b]) => a - b).map(([least, names]) => {
    const lost = byCopies.size === 1 ? "Whichever single node or zone is lost then" : `Without ${new Intl.ListFormat("en", { type: "disjunction" }).format(names)}`;
    return { isGrave: least === 0, text: `${lost}, ${least ? `every object keeps at least ${counted(least, "replica")}` : "some objects have no replica left"}.` };
  });
}

/** @param {any} plan */
function commitSection(plan) {
  const force = plan.shortages?.length > 0;
  const risk = force ? " The data does not fit below the soft watermark: disks may fill up, and uploads then fail." : "";
  const commit = async () => {
    const isDone = await confirmByTyping({
      title: "Change the ring", name: force ? "force" : "commit", submit: "Begin to move",
      text: `${plan.staged.map(changeInWords).join("; ")}. ${plan.coding?.effects.length ? "Stored data is converted in the background." : "Until the data has moved, this can be taken back."}${risk}`,
      act: () => call("POST", "/v1/ring/commit", { json: { hash: plan.hash, ...(force && { force }) } }),
    });
    if (!isDone) return;
    note("The ring is changing");
    go("/ui/cluster");
  };
  const isMoving = plan.step !== "stable";
  return h(
    "section",
    {},
    heading(3, "Begin"),
    isMoving
      ? h("p", {}, "These changes can begin when the running one has ended.")
      : h("button", { class: "primary", onclick: commit }, force ? "Force the commit…" : "Commit…"),
  );
}
