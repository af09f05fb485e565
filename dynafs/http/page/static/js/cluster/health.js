/** The most important line of the console: how the cluster is, in one sentence, the worst thing first. */

import { call } from "../api.js";
import { h } from "../element.js";
import { ago, counted } from "../format.js";
import { icon } from "../icons.js";
import { onceFor } from "../repeat.js";

/** @param {AbortSignal} signal @returns {() => Promise<any>} the latest census of this node, null without one; asks for it once */
export function censusReader(signal) {
  const read = onceFor();
  return async () => {
    const { jobs } = await call("GET", "/v1/jobs", { signal });
    const runs = jobs.find((/** @type {{name: string}} */ one) => one.name === "census")?.runs;
    return runs ? read(runs, () => call("GET", "/v1/census", { signal })) : null;
  };
}

/** @param {any} status @param {any} census @returns {HTMLElement} */
export function health(status, census) {
  const problems = allProblems(status, census);
  if (!problems.length) {
    const copies = census ? ` Everything has its ${census.n} copies${census.forms?.coded ? " or all its fragments" : ""}, counted ${ago(census.finished_unix_ms)}.` : "";
    const text = `All ${counted(status.nodes.length, "node is", "nodes are")} up.${copies}`;
    return h("section", { class: "health good", role: "status" }, icon("check"), h("strong", {}, text));
  }
  const names = new Set(status.nodes.map((/** @type {{node: string}} */ one) => one.node));
  const [first, ...others] = problems.map((one) => withCode(sentence(one, names)));
  return h(
    "section",
    { class: `health ${status.has_quorum ? "attention" : "bad"}`, role: "status" },
    icon("warning"),
    h("div", {}, h("strong", {}, first), others.map((one) => h("p", {}, one))),
  );
}

/** @param {any} status @param {any} census @returns {string[]} */
function allProblems(status, census) {
  /** @type {string[]} */
  const problems = [...status.problems];
  if (census && !census.is_whole) {
    problems.push(`${counted(census.lacking.length, "file or chunk lacks", "files or chunks lack")} copies, counted ${ago(census.finished_unix_ms)}`);
  }
  return problems;
}

/** @param {string} text @param {Set<string>} names of nodes, which stay as they are @returns {string} */
function sentence(text, names) {
  const first = names.has(text.split(/[\s,:]/, 1)[0]) ? text.charAt(0) : text.charAt(0).toUpperCase();
  return `${first}${text.slice(1)}${/[.!?]$/.test(text) ? "" : "."}`;
}

/** @param {string} text with commands in backquotes @returns {(Node | string)[]} */
function withCode(text) {
  return text.split("`").map((part, i) => (i % 2 ? h("code", {}, part) : part));
}
