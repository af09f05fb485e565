/** The latest entries of the audit log, in words: who did what, and what was refused. */

import { nameOf } from "../access/grants.js";
import { call } from "../api.js";
import { h, redraw } from "../element.js";
import { ago, count, counted, moment } from "../format.js";

/** Shown at first; the rest is behind a fold. */
const SHOWN = 15;

/**
 * @typedef {object} Entry
 * @property {string} time @property {string} request @property {string} key @property {string} address @property {string} method
 * @property {string} path @property {number} status @property {string} [error] @property {number} [suppressed]
 * @property {any} [details] @property {string} [operation] @property {string} [bucket] @property {string} [file] @property {string} [parent]
 * @property {string[]} [deleted] @property {number} [deleted_count] @property {string} [link]
 */

/** @typedef {(name: string, details: any) => string} Words from what the path names, and the body */

/** What a request does, by its method and path; the first that fits. @type {[RegExp, Words][]} */
const ACTIONS = [
  [/^PUT \/v1\/files\/(.+)/, (name) => `stored ${name}`],
  [/^POST \/v1\/files\/(.+)/, (name, files) => `stored ${Array.isArray(files) ? counted(files.length, "object") : "objects"} in ${name}`],
  [/^DELETE \/v1\/files\/(.+)/, (name, purge) => (purge?.version_id ? `removed a version of ${name}` : `deleted ${name}`)],
  [/^POST \/v1\/restores\/(.+)/, restoreInWords],
  [/^PUT \/v1\/retention\/(.+)/, (name) => `changed the retention of ${name}`],
  [/^(?:PUT|DELETE) \/v1\/tags\/(.+)/, (name) => `changed the tags of ${name}`],
  [/^PUT \/v1\/legal-holds\/(.+)/, (name) => `changed the legal hold of ${name}`],
  [/^(?:PUT|DELETE) \/v1\/buckets\/([^/]+\/.+)/, (name) => `changed the bucket ${name.replace("/", " (")})`],
  [/^PUT \/v1\/buckets\/(.+)/, (name) => `made the bucket ${name}`],
  [/^DELETE \/v1\/buckets\/(.+)/, (name) => `deleted the bucket ${name}`],
  [/^POST \/v1\/copies()$/, (_, copy) => copyInWords(copy)],
  [/^POST \/v1\/uploads()$/, (_, upload) => `began to send ${upload ? `${upload.bucket}/${upload.path}` : "an object"}`],
  [/^PUT \/v1\/uploads\/.+()$/, () => "sent a part of an object"],
  [/^POST \/v1\/uploads\/.+()$/, () => "stored an object that came in parts"],
  [/^DELETE \/v1\/uploads\/.+()$/, () => "gave up an upload"],
  [/^POST \/v1\/keys()$/, (_, key) => `made the key ${key?.name || key?.id || ""}`],
  [/^DELETE \/v1\/keys\/([^/]+)\/sessions$/, (name) => `ended the sessions of ${name}`],
  [/^DELETE \/v1\/keys\/([^/]+)$/, (name) => `revoked the key ${name}`],
  [/^(?:POST|PUT|DELETE) \/v1\/keys\/([^/]+)/, (name) => `changed the key ${name}`],
  [/^PUT \/v1\/groups\/([^/]+)$/, (name) => `made the group ${name}`],
  [/^DELETE \/v1\/groups\/([^/]+)$/, (name) => `deleted the group ${name}`],
  [/^POST \/v1\/groups\/([^/]+)/, (name) => `changed the group ${name}`],
  [/^PUT \/v1\/named-policies\/(.+)/, (name) => `saved the policy ${name}`],
  [/^DELETE \/v1\/named-policies\/(.+)/, (name) => `deleted the policy ${name}`],
  [/^POST \/v1\/accounts()$/, () => "made a service account"],
  [/^POST \/v1\/accounts\/(.+)/, (name) => `changed the service account ${name}`],
  [/^DELETE \/v1\/accounts\/(.+)/, (name) => `revoked the service account ${name}`],
  [/^POST \/v1\/session\/secret()$/, () => "replaced its own secret"],
  [/^POST \/v1\/session()$/, () => "logged in"],
  [/^POST \/v1\/login\/([^/]+)/, (name) => `logged in through the provider ${name}`],
  [/^POST \/v1\/providers\/.+()$/, (_, revoked) => `ended the sessions of ${revoked?.user ?? "a user"}`],
  [/^DELETE \/v1\/providers\/(.+)/, (name) => `removed the provider ${name}`],
  [/^DELETE \/v1\/session()$/, () => "logged out"],
  [/^POST \/v1\/signed-urls()$/, (_, url) => `shared ${url ? `${url.bucket}/${url.path}` : "an object"}`],
  [/^POST \/v1\/links()$/, (_, link) => `made a link to ${link ? `${link.bucket}/${link.folder}` : "a folder"}`],
  [/^DELETE \/v1\/links\/(.+)/, (name) => `revoked the link ${name}`],
  [/^POST \/share\/([^/]+)\/visit$/, (name) => `had a visitor of the link ${name}`],
  [/^PUT \/share\/([^/]+)\/files\//, (name) => `got a file through the link ${name}`],
  [/^POST \/v1\/ring\/(.+)/, (name) => `changed the ring (${name})`],
  [/^POST \/v1\/nodes\/(.+)/, (name) => `gave an order to a node (${name})`],
  [/^POST \/v1\/jobs\/(.+)/, (name) => `gave an order to a job (${name})`],
];

/** @param {string} bucket @param {any} [restore] @returns {string} */
function restoreInWords(bucket, restore) {
  const { path = "", at, dry_run, deleted_only, by_key, version_id } = restore ?? {};
  const part = version_id ? "a version of " : deleted_only ? "the deleted objects of " : "";
  const rest = `${at ? ` ${deleted_only ? "since" : "to"} ${at}` : ""}${by_key ? `, only the changes by ${by_key}` : ""}`;
  return `${dry_run ? "previewed a restore of" : "restored"} ${part}${bucket}${restore ? `/${path}` : ""}${rest}`;
}

/** @param {Entry} entry of a request that deletes many objects @returns {string} empty if it names none */
function deletesInWords({ bucket, deleted = [], deleted_count, details }) {
  const some = (/** @type {string} */ verb, /** @type {string[]} */ names, total = names.length) => total > 0 && `${verb} ${names[0]}${total > 1 ? ` and ${count(total - 1)} more` : ""}`;
  const failed = Object.keys(details?.failed ?? {}).map((path) => `${bucket}/${path}`);
  return [some(details?.purged ? "removed versions of" : "deleted", deleted, deleted_count), some("failed to delete", failed)].filter(Boolean).join(", ");
}

/** @param {any} copy @returns {string} */
function copyInWords(copy) {
  if (!copy) return "copied an object";
  const [from, to] = [`${copy.from_bucket}/${copy.from_path}`, `${copy.to_bucket}/${copy.to_path}`];
  if (from === to && copy.from_version_id) return `restored a version of ${from}`;
  return from === to ? `changed the metadata of ${from}` : `${copy.is_move ? "moved" : "copied"} ${from} to ${to}`;
}

/** Listing the keys costs a read for each, so it is repeated only when this text changes. @param {Entry[]} entries */
export function keysIn(entries) {
  return [...new Set(entries.map(({ path, request, key }) => (path.startsWith("/v1/keys") ? request : key)))].sort().join();
}

/** @param {AbortSignal} signal @returns {Promise<Map<string, string>>} the names of the keys by id, none if they cannot be listed */
export async function keyNames(signal) {
  const { keys } = await call("GET", "/v1/keys", { signal }).catch(() => ({ keys: [] }));
  return new Map(keys.map((/** @type {Key} */ key) => [key.id, nameOf(key)]));
}

/** @param {HTMLElement} section @param {Entry[]} entries the newest first @param {Map<string, string>} names of keys */
export function showChanges(section, entries, names) {
  section.hidden = !entries.length;
  const rows = grouped(entries, names).map((one) => row(one, names));
  const rest = rows.length - SHOWN;
  redraw(
    section,
    h("h2", {}, "Latest changes and refusals"),
    h("ol", { class: "changes" }, rows.slice(0, SHOWN)),
    rest > 0 && h("details", {}, h("summary", {}, `${counted(rest, "earlier entry", "earlier entries")}`), h("ol", { class: "changes" }, rows.slice(SHOWN))),
  );
}

/** @typedef {{entry: Entry, who: string, what: string, outcome: string, times: number}} Row */

/** Join entries that say the same, one after the other. @param {Entry[]} entries @param {Map<string, string>} names @returns {Row[]} */
function grouped(entries, names) {
  /** @type {Row[]} */
  const rows = [];
  for (const entry of entries) {
    const last = rows.at(-1);
    const times = 1 + (entry.suppressed ?? 0);
    const next = { entry, who: whoDid(entry), what: inWords(entry, names), outcome: outcomeOf(entry), times };
    if (last && last.who === next.who && last.what === next.what && last.outcome === next.outcome && last.entry.address === entry.address) last.times += times;
    else rows.push(next);
  }
  return rows;
}

/** Names need not be unique, so the key's id is in a tooltip. @param {Row} row @param {Map<string, string>} names */
function row({ entry, who, what, outcome, times }, names) {
  const time_unix_ms = Date.parse(entry.time);
  return h(
    "li",
    { "data-key": entry.request },
    h("time", { class: "soft", title: moment(time_unix_ms) }, ago(time_unix_ms)),
    h("span", { class: "path" }, h("strong", { title: who }, names.get(who) || who), entry.parent && ` (service account of ${entry.parent})`, ` ${what}`, times > 1 && ` (${count(times)} times)`, outcome && h("span", { class: "bad" }, ` ${outcome}`)),
    h("span", { class: "soft address" }, entry.address),
  );
}

/** @param {Entry} entry @returns {string} the key's id; a login names it in its body */
function whoDid({ key, path, details }) {
  return (path === "/v1/session" && details?.id) || (key === "anonymous" ? "" : key) || "without a key:";
}

/** @param {Entry} entry @returns {string} what went wrong, if anything */
function outcomeOf({ status, error }) {
  if (!status) return "– broken off";
  return status < 400 ? "" : `– refused: ${(error ?? String(status)).replaceAll("_", " ")}`;
}

/** @param {Entry} entry @param {Map<string, string>} names @returns {string} */
function inWords(entry, names) {
  const { method, path, details, operation, bucket, file } = entry;
  const deletes = operation === "DeleteObjects" && deletesInWords(entry);
  if (deletes) return deletes;
  const text = `${method} ${path}`;
  // With the bucket in its host name, the path of an S3 request is that of an object, and may look like a route.
  for (const [pattern, words] of decoded(path) === `/${file}` ? [] : ACTIONS) {
    const found = text.match(pattern);
    if (found) return words((path.startsWith("/v1/keys/") && names.get(decoded(found[1]))) || decoded(found[1]), details);
  }
  return operation && !operation.includes(" ") ? `${operation} ${[bucket, file].filter(Boolean).join("/")}` : text;
}

/** @param {string} text @returns {string} */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
