/** Sets of keys, groups or named policies: showing a few of them, and choosing among thousands. */

import { keyUrl } from "../access/grants.js";
import { call } from "../api.js";
import { fill, h } from "../element.js";
import { textInput } from "../fields.js";
import { count } from "../format.js";
import { changeAccess } from "../keys/lockout.js";
import { ask } from "../notes.js";

const CHIPS_MAX = 8;
const BOXES_MAX = 100;

/** @param {string} name */
export const groupUrl = (name) => `/v1/groups/${encodeURIComponent(name)}`;

/** @param {string} kind @param {string[]} [names] @param {Record<string, string[] | undefined>} [states] those that are not in force, by the word for it */
export function chips(kind, names = [], states = {}) {
  const marks = (/** @type {string} */ name) => Object.keys(states).filter((word) => states[word]?.includes(name)).map((word) => h("span", { class: "bad" }, ` (${word})`));
  const rest = names.length > CHIPS_MAX ? [h("li", { class: "soft" }, `and ${count(names.length - CHIPS_MAX)} more`)] : [];
  return [...names.slice(0, CHIPS_MAX).map((name) => h("li", { class: "grant" }, h("span", {}, `${kind}: ${name}`, marks(name)))), ...rest];
}

/**
 * Only what was ticked or unticked is saved, so that the changes which others make meanwhile stay.
 *
 * @param {string} title @param {[string, string][]} options names and their labels @param {string[]} held
 * @param {(added: string[], removed: string[]) => Promise<unknown>} save
 */
export function choose(title, options, held, save) {
  const [before, chosen] = [new Set(held), new Set(held)];
  const boxes = h("div", { class: "names-to-choose" });
  const status = h("p", { class: "soft", role: "status" });
  const box = (/** @type {[string, string]} */ [name, label]) => {
    const onchange = () => chosen.delete(name) || chosen.add(name);
    return h("label", { class: "box" }, h("input", { type: "checkbox", checked: chosen.has(name), onchange }), label);
  };
  const oninput = () => {
    const found = options.filter(([, label]) => label.toLowerCase().includes(filter.value.trim().toLowerCase()));
    found.sort(([a], [b]) => Number(chosen.has(b)) - Number(chosen.has(a)));
    fill(boxes, found.slice(0, BOXES_MAX).map(box));
    fill(status, !found.length && "There is nothing to choose.", found.length > BOXES_MAX && `The filter finds ${count(found.length - BOXES_MAX)} more.`);
  };
  const filter = textInput({ type: "search", placeholder: "Filter", "aria-label": "Filter", autofocus: true, oninput });
  oninput();
  const changes = () => /** @type {[string[], string[]]} */ ([[...chosen].filter((one) => !before.has(one)), held.filter((one) => !chosen.has(one))]);
  const hasChanges = () => changes().flat().length > 0;
  return ask({ title, content: [filter, boxes, status], submit: "Save", hasChanges, read: () => hasChanges() && save(...changes()) });
}

/** @param {string} path of a list @param {string} kind its field @returns {Promise<[string, string][]>} */
async function optionsOf(path, kind) {
  return (await call("GET", path))[kind].map((/** @type {{name: string, is_disabled?: boolean}} */ { name, is_disabled }) => [name, is_disabled ? `${name} (disabled)` : name]);
}

/** @param {string} name @param {string} path of a key or group */
export async function choosePolicies(name, path) {
  const [options, { policies = [] }] = await Promise.all([optionsOf("/v1/named-policies", "policies"), call("GET", path)]);
  return choose(`Named policies of ${name}`, options, policies, (attach, detach) => changeAccess("POST", `${path}/policies`, { json: { attach, detach } }));
}

/** @param {string} name @param {string} id of a key */
export async function chooseGroups(name, id) {
  const [options, { groups = [] }] = await Promise.all([optionsOf("/v1/groups", "groups"), call("GET", keyUrl(id))]);
  return choose(`Groups of ${name}`, options, groups, async (added, removed) => {
    // In this order, a key that moves to another group is never without that group's Deny.
    for (const group of added) await changeAccess("POST", `${groupUrl(group)}/members`, { json: { add: [id] } });
    for (const group of removed) await changeAccess("POST", `${groupUrl(group)}/members`, { json: { remove: [id] } });
  });
}
