/** A search of the audit logs of all nodes. */

import { nameOf } from "../access/grants.js";
import { call } from "../api.js";
import { fill, h, tableHead } from "../element.js";
import { field, select, textInput } from "../fields.js";
import { count, counted, size } from "../format.js";

const PAGE_MATCHES = 50;
/** Objects of one entry that are shown at first; the rest is behind a fold. */
const EFFECTS_SHOWN = 3;
const KINDS = { "": "Any", delete: "Delete", write: "Write", read: "Read", list: "List", other: "Other" };
const HEADINGS = ["Time", "Key", "Client", "Operation", "Object", "Node"];

/** @typedef {{kind: string, name: string, error?: string, versions?: string[]}} Effect */
/** @typedef {{node: string, operation: string, effects: Effect[], entry: Record<string, any>}} Match */
/** @typedef {Record<string, string | null>} Query */

/** @param {AbortSignal} leaving @returns {HTMLElement} */
export function auditSearch(leaving) {
  const target = textInput({ placeholder: "bucket/folder, name or *.pdf" });
  const key = textInput({ placeholder: "id or name" });
  const client = textInput({ placeholder: "address or network" });
  const kind = select(KINDS, "");
  const [since, until] = [0, 1].map(() => h("input", { type: "datetime-local", max: "9999-12-30T00:00" }));
  const results = h("div", { class: "audit-results" });
  let running = new AbortController();
  leaving.addEventListener("abort", () => running.abort());
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    running.abort();
    running = new AbortController();
    const query = { name: target.value.replace(/^(s3|dynafs):\/\//, "") || null, key: key.value.trim(), client: client.value.trim(), operation: kind.value, since: timeOf(since), until: timeOf(until) };
    showResults(results, query, running.signal);
  };
  const fields = [field("Object", target), field("Operation", kind), field("Key", key), field("Client", client), field("Since", since), field("Until", until)];
  return h("section", { class: "audit", "aria-label": "Audit log" }, h("h2", {}, "Search the audit log"), h("form", { onsubmit }, fields, h("button", { type: "submit" }, "Search")), results);
}

/** @param {HTMLInputElement} input */
function timeOf(input) {
  return input.value ? new Date(input.value).toISOString() : null;
}

/** @param {HTMLElement} results @param {Query} query @param {AbortSignal} signal */
function showResults(results, query, signal) {
  const status = h("p", { role: "status" });
  const warningList = h("ul", { class: "audit-warnings" });
  const notes = h("ul", { class: "soft" });
  const rows = h("tbody");
  const head = tableHead(HEADINGS);
  const table = h("div", { class: "audit-table", tabindex: "0", hidden: true }, h("table", { class: "stacked" }, head, rows));
  const more = h("button", { onclick: load }, "Search further");
  /** @type {Set<string>} */
  const warnings = new Set();
  /** @type {Query | null} */
  let next = query;

  async function load() {
    const wanted = rows.childElementCount + PAGE_MATCHES;
    more.hidden = true;
    fill(status, "Searching…");
    try {
      while (next && rows.childElementCount < wanted) {
        const page = await call("GET", "/v1/audit/search", { query: { ...next, limit: wanted - rows.childElementCount }, signal });
        next = page.cursor && { cursor: page.cursor };
        for (const text of page.warnings) warnings.add(text);
        fill(warningList, [...warnings].map(item));
        notes.append(...page.notes.map(item));
        rows.append(...page.matches.map(row));
        table.hidden = !rows.childElementCount;
      }
      fill(status, summary(rows.childElementCount, Boolean(next), warnings.size > 0));
      if (query.name && !rows.childElementCount) notes.prepend(item("Names must match in full and in case; for a part of one, write *part*."));
    } catch (error) {
      fill(status, h("span", { class: "bad" }, `The search failed. ${error instanceof Error ? error.message : error}`));
    }
    more.hidden = !next?.cursor;
  }

  fill(results, status, warningList, table, more, notes);
  load();
}

/** @param {string} text */
function item(text) {
  return h("li", {}, text);
}

/** @param {number} found @param {boolean} hasMore @param {boolean} hasGaps */
function summary(found, hasMore, hasGaps) {
  const matches = found ? counted(found, "match", "matches") : "No match";
  if (hasGaps) return `${matches}, but the search is incomplete:`;
  return hasMore ? `The latest ${matches}.` : `${matches}, as far back as the logs reach.`;
}

/** @param {Match} match */
function row({ node, operation, effects, entry }) {
  const line = (/** @type {Effect} */ effect) => effectLine(effect, entry);
  const rest = effects.slice(EFFECTS_SHOWN);
  const name = nameOf({ id: entry.key, name: entry.key_name });
  const names = [name !== entry.key && name, entry.parent && `service account of ${entry.parent}`, entry.link && `link ${entry.link}`, entry.session && `session ${entry.session_name || entry.session}`];
  const remarks = [entry.rule && `rule ${entry.rule}`, entry.denied_by, entry.sent_bytes && !entry.error && `${size(entry.sent_bytes)} sent`, entry.suppressed && `and ${count(entry.suppressed)} more refusals of this client`];
  return h(
    "tr",
    {},
    h("td", {}, h("time", { title: entry.time }, new Date(entry.time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" }))),
    h("td", { class: "names" }, entry.key || (entry.claimed_key ? `${entry.claimed_key} (unproven)` : "none"), softLines(names)),
    h("td", {}, entry.address),
    h("td", { class: "names lead" }, operation),
    h("td", { class: "names subject" }, effects.slice(0, EFFECTS_SHOWN).map(line), rest.length > 0 && h("details", {}, h("summary", {}, `${count(rest.length)} more`), rest.map(line)), softLines(remarks)),
    h("td", {}, node),
  );
}

/** @param {Effect} effect @param {Match["entry"]} entry */
function effectLine({ kind, name, error, versions }, entry) {
  return h(
    "div",
    {},
    kind !== "other" && h("span", { class: "soft" }, `${kind} `),
    name || entry.path,
    versions && h("span", { class: "soft" }, ` version ${versions.join(", ")}`),
    error && h("span", { class: "bad" }, ` – ${error.replaceAll("_", " ")}`),
  );
}

/** @param {any[]} texts */
function softLines(texts) {
  return texts.filter(Boolean).map((text) => h("div", { class: "soft" }, text));
}
