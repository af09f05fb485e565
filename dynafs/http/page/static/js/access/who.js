/** Everyone who has access to a folder or bucket, as `dynafs who` lists them. */

import { call } from "../api.js";
import { fill, h } from "../element.js";
import { textInput } from "../fields.js";
import { ago, moment } from "../format.js";
import { grantChip, nameOf } from "./grants.js";

/**
 * @typedef {object} Way
 * @property {string} source @property {string} by @property {string[]} actions @property {string} place
 * @property {boolean} [is_partial] @property {string[]} [conditions] @property {string[]} [exceptions]
 * @property {string} [scope] @property {string[]} [rights] of a grant
 */
/**
 * @typedef {object} Accessor
 * @property {string} id @property {string} kind @property {Way[]} ways @property {string} [name] @property {string} [parent]
 * @property {number} [last_used_unix_ms] @property {number} [unused_since_unix_ms] @property {number} [expires_unix_ms]
 */
/** @typedef {{bucket: string, path: string, accessors: Accessor[], notes: string[]}} Accessors */

const PAGE_ROWS = 50;
/** @type {Record<string, string>} */
const VERBS = {
  "s3:ListBucket": "list",
  "s3:ListBucketVersions": "list",
  "s3:GetObject": "download",
  "s3:GetObjectVersion": "read old versions",
  "s3:PutObject": "upload",
  "s3:DeleteObject": "delete",
  "s3:DeleteObjectVersion": "remove versions",
  "s3:PutBucketPolicy": "change the policy",
};
let lists = 0;
const joined = new Intl.ListFormat("en-GB");

/** @param {string} bucket @param {string} path @returns {Promise<Accessors>} */
export const whoHasAccess = (bucket, path) => call("GET", `/v1/buckets/${encodeURIComponent(bucket)}/who`, { query: { path } });

/** @param {Accessors} found @returns {Way[]} */
export const publicWays = (found) => found.accessors.find((one) => one.kind === "public")?.ways ?? [];

/** @param {string[]} actions @returns {string} like "list and download" */
export const verbsOf = (actions) => joined.format(new Set([...Object.keys(VERBS).filter((one) => actions.includes(one)), ...actions].map((one) => VERBS[one] ?? `use ${one}`)));

/** @param {Way} way @param {Accessors} found @returns {string} like "download in team/a/ by the grant on team/a/" */
export function wayInWords({ actions, by, place, is_partial, exceptions, conditions }, { bucket, path }) {
  const isWhole = place === `${bucket}/${path}`;
  const except = exceptions ? `, except ${joined.format(exceptions)}` : is_partial && isWhole ? ", only some objects" : "";
  return `${verbsOf(actions)}${isWhole ? "" : ` in ${place}`} by ${by}${except}${conditions ? `, depending on ${joined.format(conditions)}` : ""}`;
}

/** Draws a page at a time, since a store may have thousands of keys. @param {Accessors} found @param {() => Promise<void>} onchanged */
export function accessorList(found, onchanged) {
  const list = h("ul", { class: "grantees", tabindex: 0, "aria-label": "Who has access" });
  const footer = h("p", { class: "soft", role: "status" });
  const show = (count = PAGE_ROWS) => {
    const wanted = filter.value.trim().toLowerCase();
    const matches = (/** @type {Accessor} */ one) => [one.id, titleOf(one), ...one.ways.map((way) => way.by)].some((text) => text.toLowerCase().includes(wanted));
    const matching = wanted ? found.accessors.filter(matches) : found.accessors;
    fill(list, matching.slice(0, count).map((one) => row(one, found, onchanged)));
    const more = matching.length > count && h("button", { type: "button", class: "plain", onclick: () => show(count + PAGE_ROWS) }, "Show more");
    fill(footer, (more || wanted) && `${Math.min(count, matching.length)} of ${matching.length.toLocaleString("en")} shown `, more);
  };
  // Enter would close the dialog.
  const onkeydown = (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && event.preventDefault();
  const filter = textInput({ type: "search", "aria-label": "Filter by key, group or policy", placeholder: "Filter by key, group or policy", oninput: () => show(), onkeydown });
  show();
  // With a key of its own, a redraw takes these very elements, to which `show` refers.
  return h("div", { class: "stack", "data-key": ++lists }, found.accessors.length > PAGE_ROWS && filter, list, footer);
}

/** @param {Accessor} one */
const titleOf = (one) => (one.kind === "public" ? "Everyone" : one.kind === "token" ? "Admin token" : one.kind === "link" ? `Link ${one.id}` : nameOf(one));

/** @param {Accessor} one @param {Accessors} found @param {() => Promise<void>} onchanged */
function row(one, found, onchanged) {
  const { last_used_unix_ms: used_ms, unused_since_unix_ms: since_ms } = one;
  const kind = one.kind === "account" ? `Service account of ${one.parent}` : one.kind === "role" && "Role";
  const use = used_ms ? h("span", { title: moment(used_ms) }, `Used ${ago(used_ms)}`) : since_ms && h("span", {}, `Not used since ${moment(since_ms)}`);
  const end = one.expires_unix_ms && h("span", {}, `Until ${moment(one.expires_unix_ms)}`);
  const ways = one.ways.map((way, index) => {
    const marks = [way.is_partial && "Part", way.conditions && "Conditional"].map((text) => text && h("span", { class: "tag attention" }, text));
    const { scope = "", rights = [] } = way;
    // Removing a wider grant, or that of an account's user, would reach beyond this row and this folder.
    const isOwn = way.source === "grant" && one.kind !== "account" && way.by.includes("public grant") === (one.kind === "public");
    const isHere = scope.startsWith(`${found.bucket}/${found.path}`) || (scope === found.bucket && !found.path);
    const isLast = one.ways.findLastIndex((other) => other.by === way.by) === index;
    return h("li", {}, marks, `Can ${wayInWords(way, found)}`, isOwn && isHere && isLast && h("ul", { class: "grants" }, grantChip(one, scope, rights, onchanged)));
  });
  const name = h("div", { class: "who" }, h("strong", { title: one.id }, titleOf(one)), h("span", { class: "facts soft" }, kind && h("span", {}, kind), use || false, end || false));
  return h("li", { "data-key": one.id }, name, h("ul", { class: "ways" }, ways));
}
