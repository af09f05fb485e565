/** The most important line of the console: the verdict of `dynafs status`, the worst thing first. */

import { ApiError, call, nodeNames, sentence } from "../api.js";
import { fill, h } from "../element.js";
import { ago } from "../format.js";
import { icon } from "../icons.js";
import { onceFor } from "../repeat.js";

/** How often the banner asks. Every node answers for it, so this is slower than the pages that show the cluster. */
const BANNER_MS = 15_000;

/** @param {AbortSignal} signal @returns {(verdict: any) => Promise<any>} the census that a verdict names, null without one; asks for it once */
export function censusReader(signal) {
  const read = onceFor();
  return async ({ census }) => census && read(census.finished_unix_ms, () => call("GET", `/v1/nodes/${encodeURIComponent(census.node)}/census`, { signal }));
}

/** @param {any} verdict of /v1/status @returns {HTMLElement} */
export function health(verdict) {
  const { summary, problems, next_step, census } = verdict;
  learnNames(verdict);
  const lines = problems.map((/** @type {{text: string}} */ one) => sentence(one.text));
  if (!problems.length && census) lines.push(`The census found all replicas ${ago(census.finished_unix_ms)}.`);
  for (const one of verdict.waiting_rules ?? []) lines.push(sentence(one));
  for (const one of verdict.slow_nodes ?? []) lines.push(sentence(one));
  const [step, ...rest] = clauses(next_step);
  if (step) lines.push(sentence(`Next: ${step}`));
  const details = rest.length > 0 && h("details", {}, h("summary", {}, "Details"), rest.map((one) => h("p", {}, withCode(sentence(one)))));
  return h(
    "section",
    { class: `health ${toneOf(verdict)}`, role: "status" },
    iconOf(verdict),
    h("div", {}, h("strong", {}, summary), lines.map((/** @type {string} */ one) => h("p", {}, withCode(one))), details),
  );
}

/**
 * Keep a banner up to date, which is hidden while all is well.
 *
 * @param {HTMLElement} banner @returns {() => void} asks again now
 */
export function watchVerdict(banner) {
  let shown = "";
  const look = async () => {
    if (document.hidden) return;
    try {
      const verdict = await call("GET", "/v1/status");
      learnNames(verdict);
      const advice = `${verdict.summary} ${sentence(`Next: ${clauses(verdict.next_step)[0]}`)}`;
      const text = verdict.import_progress ? `dynafs is ${verdict.import_progress}. S3 starts by itself afterwards.` : verdict.problems.length ? advice : "";
      banner.hidden = !text;
      banner.className = `banner verdict ${toneOf(verdict)}`;
      // A screen reader reads each change.
      if (text !== shown) fill(banner, text && [iconOf(verdict), h("span", {}, withCode(text), " ", h("a", { href: "/ui/cluster" }, "Details"))]);
      shown = text;
    } catch (error) {
      // A node that does not reply has a banner of its own.
      if (!(error instanceof ApiError)) throw error;
    }
  };
  setInterval(look, BANNER_MS);
  document.addEventListener("visibilitychange", look);
  void look();
  return () => void look();
}

/** @param {string} advice @returns {string[]} the likely step, then the rarer cases */
function clauses(advice) {
  return advice.split(/; (?![^()]*\))/);
}

/** @param {any} status */
function iconOf(status) {
  return icon({ good: "check", advice: "info" }[toneOf(status)] ?? "warning");
}

/** @param {{verdict: string, survives: {disks: number} | null, import_progress?: string}} status @returns {string} */
function toneOf({ verdict, survives, import_progress }) {
  if (import_progress) return "advice";
  if (verdict === "healthy") return survives?.disks ? "good" : "advice";
  return verdict === "warning" || verdict === "degraded" ? "attention" : "bad";
}

/** @param {{disks: {machine: string, nodes: string[]}[]}} verdict */
function learnNames({ disks }) {
  for (const name of disks.flatMap((one) => [one.machine, ...one.nodes])) nodeNames.add(name);
}

/** @param {string} text with commands in backquotes @returns {(Node | string)[]} */
export function withCode(text) {
  return text.split("`").map((part, i) => (i % 2 ? h("code", {}, part) : part));
}
