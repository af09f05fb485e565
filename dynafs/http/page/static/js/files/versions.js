/** Versions of a file that were written at the same time, and choosing one of them. */

import { call, fileUrl, send } from "../api.js";
import { h } from "../element.js";
import { moment, size } from "../format.js";
import { note, noteFailure } from "../notes.js";
import { refuseConflicts } from "../operations/journal.js";

/**
 * @typedef {object} Sibling
 * @property {string} url @property {number} size_bytes @property {number} modified_unix_ms @property {string} content_type
 * @property {Record<string, string>} metadata @property {Record<string, string>} headers
 */

/**
 * @param {string} bucket @param {Entry} entry @param {boolean} mayWrite
 * @param {() => void} onchanged @param {AbortSignal} signal
 * @returns {Promise<HTMLElement>}
 */
export async function versionsSection(bucket, entry, mayWrite, onchanged, signal) {
  const address = fileUrl(bucket, entry.path);
  const { versions, context } = await call("GET", address, { signal });
  /** @param {Sibling} one */
  const keep = async (one) => {
    try {
      refuseConflicts([`${bucket}/${entry.path}`]);
      const body = await (await send("GET", one.url)).blob();
      await send("PUT", address, { body, headers: { ...fieldsOf(one), "X-Dynafs-Context": context } });
      note("The other versions are replaced");
      onchanged();
    } catch (error) {
      noteFailure(error);
    }
  };
  const rows = versions.map((/** @type {Sibling} */ one) =>
    h(
      "li",
      {},
      h("a", { href: one.url, target: "_blank", rel: "noopener" }, moment(one.modified_unix_ms)),
      h("span", { class: "soft number" }, size(one.size_bytes)),
      mayWrite && h("button", { onclick: () => keep(one) }, "Keep this one"),
    ),
  );
  const text = "The object was changed in several places at once. All versions stay until you keep one.";
  return h("section", {}, h("h3", {}, "Versions"), h("p", { class: "soft" }, text), h("ul", { class: "versions" }, rows));
}

/**
 * Return the header fields with which a version was stored. The browser has undone its content coding.
 *
 * @param {Sibling} one @returns {Record<string, string>}
 */
function fieldsOf({ content_type, metadata, headers }) {
  const own = Object.entries(metadata).map(([name, value]) => [`X-Meta-${name}`, value]);
  const others = Object.entries(headers).filter(([name]) => name !== "Content-Encoding");
  // fetch() takes a field's value as bytes, each in a character of its own.
  const inBytes = (/** @type {string} */ text) => String.fromCharCode(...new TextEncoder().encode(text));
  return Object.fromEntries([["Content-Type", content_type], ...own, ...others].map(([name, value]) => [name, inBytes(value)]));
}
