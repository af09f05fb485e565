/** One node: how it is, and taking it out of service and back. */

import { mayOperate } from "../access/allowed.js";
import { call } from "../api.js";
import { factList, fill, h, redraw, setTitle } from "../element.js";
import { breadcrumb } from "../fields.js";
import { count, moment, size } from "../format.js";
import { icon } from "../icons.js";
import { command, confirmByTyping, note, noteFailure } from "../notes.js";
import { follow } from "../repeat.js";
import { spaceFacts } from "./capacity.js";
import { jobsSection } from "./jobs.js";
import { pathOf } from "./machines.js";
import { stateFacts } from "./overview.js";

/** The nodes and machines whose restart is being checked. @type {Set<string>} */
const checks = new Set();

/** @param {Context} context */
export function showNode({ view, route, signal }) {
  const name = route.parts[0] ?? "";
  setTitle(name);
  const body = h("div", { class: "view-body cluster" });
  const crumbs = breadcrumb("Cluster", "/ui/cluster", name, `/ui/nodes/${encodeURIComponent(name)}`);
  fill(view, h("header", { class: "view-head" }, crumbs), body);
  let draws = 0;
  const draw = async () => {
    const number = (draws += 1);
    const status = await call("GET", "/v1/ring/status", { signal });
    const one = status.nodes.find((/** @type {NodeStatus} */ node) => node.node === name);
    const jobs = one && !one.problem ? (await call("GET", "/v1/jobs", { query: { node: name }, signal })).jobs : [];
    // An order may have been given since, and what was read before it must not replace its result.
    if (number !== draws) return;
    redraw(body, one ? sections(one, status, jobs, draw, signal) : h("div", { class: "empty" }, h("h2", {}, `The ring has no node ${name}`)));
  };
  follow(draw, { watch: "jobs", node: name }, signal);
}

/** @param {NodeStatus} one @param {any} status of the ring @param {any[]} jobs @param {() => Promise<void>} draw @param {AbortSignal} signal */
function sections(one, status, jobs, draw, signal) {
  if (one.problem) return [absence(one, status), facts(one, status.seen_by), remedies(one, status)];
  return [facts(one, status.seen_by), actions(one, draw, signal), jobs.length > 0 && jobsSection(one.node, jobs, draw)];
}

/** @param {NodeStatus} one that is down @param {any} status of the ring */
function absence({ node, problem, machine, path, path_problem: pathProblem }, { seen_by: seenBy, has_quorum: hasQuorum }) {
  const silence = problem === "peer_unreachable"
    ? `${node} cannot be reached from ${seenBy}. It may be stopped, or cut off by the network.`
    : `${node} does not answer ${seenBy} (${problem.replaceAll("_", " ")}). Its log may say why.`;
  const cause = pathProblem ? `The disk ${path} of ${machine} has failed: ${pathProblem}` : silence;
  const effect = hasQuorum ? "Reads and writes go on, with fewer replicas." : "Too few nodes are up: some objects cannot be read or written.";
  return h("section", { class: `health ${hasQuorum ? "attention" : "bad"}`, role: "status" }, icon("warning"), h("div", {}, h("strong", {}, cause), h("p", {}, effect)));
}

/** A node that is down takes no orders, so these are steps at its machine. @param {NodeStatus} one @param {any} status of the ring */
function remedies({ node, machine, path, state }, { has_quorum: hasQuorum, can_cancel: canCancel }) {
  const code = (/** @type {string} */ text) => h("code", {}, text);
  /** @param {string} title @param {Child[]} text @param {HTMLElement} [more] */
  const remedy = (title, text, more) => h("li", {}, h("strong", {}, title), h("p", { class: "soft" }, text), more);
  const isJoining = state === "DJ" && canCancel;
  const leave = hasQuorum || isJoining
    ? [mayOperate() ? h("a", { href: "/ui/cluster/change" }, "Change the ring") : "Change the ring", isJoining ? " to take its join back." : " to remove it, and add another node if too few would be left for all replicas."]
    : ["If the other nodes that are down cannot return either, see ", code("dynafs ring recover --help"), "."];
  if (machine) {
    return h(
      "ul",
      { class: "remedies" },
      remedy("If its disk is intact", [`It starts by itself while ${machine} runs and the disk is mounted. The machine's log says what is missing.`]),
      remedy("If its disk is lost", [`Mount a new one in its place, and run this on ${machine}; the other nodes resync it:`], command(`dynafs machine init-disk ${path ? shellWord(path) : "DIRECTORY"}`)),
      remedy("If it will not come back", leave),
    );
  }
  return h(
    "ul",
    { class: "remedies" },
    remedy("If its disk is intact", ["Start it again on its machine. It catches up by itself."]),
    remedy(
      "If its disk or machine is lost",
      ["Start it on an empty disk under the same name; the other nodes resync it. A node that runs with ", code("--data"), " needs ", code("--join TOKEN"), " for that. Get the token on another node:"],
      command(`dynafs join-token --replace ${node}`),
    ),
    remedy("If it will not come back", leave),
  );
}

/** @param {string} text @returns {string} as one argument of a shell command */
function shellWord(text) {
  return /^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** @param {NodeStatus} one @param {string} seenBy the node that serves the page */
function facts(one, seenBy) {
  /** @type {[string, string][]} */
  const rows = [
    ...stateFacts(one),
    ["Zone", one.zone],
    ["Weight", String(one.weight)],
    ["Replicas of partitions", `${count(one.partitions)} (${(one.share * 100).toFixed(1)} %)`],
  ];
  if (one.machine) rows.push(["Machine", one.disk ? `${one.machine}, disk ${one.disk}` : one.machine]);
  if (one.path) rows.push(["Data directory", one.path]);
  if (!one.problem) {
    rows.push(...spaceFacts(one));
    if (typeof one.index_free_bytes === "number") rows.push(["Free on the index device", size(one.index_free_bytes)]);
    rows.push(
      ["Running since", moment(one.started_unix_ms)],
      ["Clock", clockInWords(one.clock_offset_ms, seenBy)],
      ["Address for clients", one.http],
    );
    if (typeof one.round_trip_ms === "number") rows.push([`Round trip from ${seenBy}`, `${one.round_trip_ms} ms`]);
  }
  return factList(rows);
}

/** @param {number} offset_ms @param {string} seenBy @returns {string} */
function clockInWords(offset_ms, seenBy) {
  // Measuring takes a round trip, so that a few milliseconds mean nothing.
  if (Math.abs(offset_ms) < 20) return "In sync";
  return `${count(Math.abs(offset_ms))} ms ${offset_ms > 0 ? "ahead of" : "behind"} ${seenBy}`;
}

/** @param {NodeStatus} one @param {() => Promise<void>} draw @param {AbortSignal} signal */
export function actions(one, draw, signal) {
  if (!mayOperate()) return null;
  const path = `/v1/${pathOf(one)}`;
  /** @param {string} action @param {string} text @param {Record<string, boolean>} [query] */
  const order = (action, text, query) => async () => {
    try {
      await call("POST", `${path}/${action}`, { query });
      note(text);
      await draw();
    } catch (error) {
      noteFailure(error);
    }
  };
  const restart = async () => {
    if (checks.has(path)) return;
    checks.add(path);
    const remove = note(`Checking whether ${one.node} can restart…`, { lasts_ms: 60_000 });
    const check = await call("GET", `${path}/restart-check`, { signal }).catch(noteFailure).finally(() => {
      checks.delete(path);
      remove();
    });
    if (check && (await confirmRestart(one.node, path, check))) note(`${one.node} is restarting`);
  };
  /** @param {string} title @param {string} text @param {HTMLElement} button */
  const choice = (title, text, button) => h("li", {}, h("div", {}, h("strong", {}, title), h("p", { class: "soft" }, text)), button);
  const drain = one.is_draining
    ? choice("Resume", "It takes requests again.", h("button", { onclick: order("resume", `${one.node} is in service`) }, "Resume"))
    : choice("Drain", "Clients use the other nodes, so that you can service the machine. Refused if too few nodes would be left.", h("button", { onclick: order("drain", `${one.node} is drained`, { for_restart: true }) }, "Drain"));
  return h("ul", { class: "orders" }, drain, choice("Restart", "It starts again, with a newer version if one is installed.", h("button", { class: "danger", onclick: restart }, "Restart…")));
}

/** @param {string} name @param {string} path @param {{problems: string[], warnings: string[], why_needed: string}} check of the node */
function confirmRestart(name, path, { problems, warnings, why_needed: whyNeeded }) {
  const force = Boolean(whyNeeded);
  const isRisky = force || problems.length > 0;
  const effect = force ? `Requests will fail until it is back: ${whyNeeded}.` : "Requests under way are finished first. The other nodes serve its objects meanwhile.";
  const risks = [...problems.map((one) => `It may not come back: ${one}.`), ...warnings.map((one) => `Warning: ${one}.`)];
  return confirmByTyping({
    title: `Restart ${name}`, name: isRisky ? "force" : name, submit: isRisky ? "Force the restart" : "Restart",
    text: [effect, ...risks].join(" ").replaceAll("`", ""),
    act: () => call("POST", `${path}/restart`, { query: force ? { force } : {} }),
  });
}
