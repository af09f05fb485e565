/** The nodes that have left the ring, and whether their data directories can be erased. */

import { h } from "../element.js";
import { icon } from "../icons.js";
import { withCode } from "./health.js";

/** @typedef {{node: string, state: string, reason: string, can_be_erased: boolean, path: string, host?: string, address?: string}} FormerMember */

/** @param {any} status @param {{rings: {changes: string[]}[]}} history */
export function hasRemoved(status, { rings }) {
  return Boolean(status.former?.length || rings.at(-1)?.changes.some((one) => one.endsWith(" left")));
}

/** @param {FormerMember[]} former */
export function removedSection(former) {
  return former.length ? h("section", { class: "removed-nodes" }, h("h2", {}, "Removed nodes"), h("ul", { class: "losses" }, former.map(formerMemberRow))) : null;
}

/** @param {FormerMember} one */
function formerMemberRow({ node, state, reason, can_be_erased, path, host, address }) {
  if (can_be_erased) {
    const place = [h("strong", {}, host), ` (${address}): `, h("code", {}, path), "Its audit log is not handed over: first copy audit.log* from there, if you need it."];
    return h("li", {}, icon("check"), h("span", {}, `${node} can be stopped, and its data directory can be erased on host `, place));
  }
  if (state === "stopped") return h("li", {}, icon("check"), h("span", {}, `${node} is outside the ring: ${reason}.`));
  const why = withCode(reason);
  return h("li", { class: "attention" }, icon("warning"), h("span", {}, `${node} is outside the ring, but keep its disk: `, why));
}
