/** The details of one file: what it is, and where its copies lie. */

import { aclSection } from "../access/acls.js";
import { call, encodePath, fileUrl, hasStatus, url } from "../api.js";
import { fill, h } from "../element.js";
import { actionButton } from "../fields.js";
import { byName, counted, moment, size, survivalInWords } from "../format.js";
import { icon } from "../icons.js";
import { noteFailure } from "../notes.js";
import { editAttributes } from "./attributes.js";
import { encryptionNote, needsKey } from "./encryption.js";
import { readOnly } from "./history/requests.js";
import { mayRestore, restoreVersion } from "./history/version_actions.js";
import { preview } from "./preview.js";
import { shareFile } from "./share.js";
import { tagsSection } from "./tags.js";
import { versionsSection } from "./versions.js";

/** Rows of the picture of chunks; the rest is counted. */
const CHUNKS_SHOWN = 32;

/** @typedef {{index: number, copies: Record<string, string>, fragments?: {slot: number, node: string, state: string}[]}} Chunk */

/** @param {Scope} scope @param {Entry} entry @param {boolean} mayInspect */
export function details(scope, entry, mayInspect) {
  const { bucket, may, onchanged, signal } = scope;
  const [mayRead, mayWrite] = [may("s3:GetObject"), may("s3:GetObject", "s3:PutObject")];
  const address = fileUrl(bucket, entry.path);
  const versions = h("div");
  if (mayRead && entry.siblings) versionsSection(bucket, entry, mayWrite, onchanged, signal).then((section) => fill(versions, section), noteFailure);
  const copies = h("section", { class: "copies" }, h("h3", {}, "Replicas"), h("p", { class: "soft" }, "…"));
  if (mayRead) void showCopies(copies, bucket, entry, mayInspect, signal);
  const isReadable = mayRead && !needsKey(entry);
  return [
    entry.siblings ? versions : isReadable && preview(address, entry, signal),
    isReadable && !entry.siblings && readActions(address, entry, () => shareFile(bucket, entry)),
    facts(entry),
    encryptionNote(entry),
    mayWrite && !entry.siblings && h("div", { class: "actions" }, h("button", { onclick: () => editAttributes(bucket, entry, onchanged) }, icon("edit"), "Edit type and metadata")),
    tagsSection(scope, entry),
    aclSection(scope, entry),
    mayRead && copies,
  ];
}

/** The details of a file at a point in time. @param {Scope} scope @param {Entry} entry @param {string} at */
export function pastDetails(scope, entry, at) {
  const { bucket, may, signal } = scope;
  if (!may("s3:GetObjectVersion")) return [facts(entry), encryptionNote(entry)];
  const address = url(fileUrl(bucket, entry.path), { at });
  // Neither links nor the routes of tags reach the trash.
  const isVersion = scope.versioning.status !== "off" && !entry.ended;
  return [
    !needsKey(entry) && preview(address, entry, signal),
    !needsKey(entry) && readActions(address, entry, isVersion && (() => shareFile(bucket, entry, entry.version_id))),
    facts(entry),
    encryptionNote(entry),
    isVersion && tagsSection(readOnly(scope), entry, entry.version_id),
    mayRestore(scope) && h("div", { class: "actions" }, actionButton("Restore this version", () => restoreVersion(scope, entry, at))),
  ];
}

/** @param {string} address @param {Entry} entry @param {(() => void) | false} onshare */
function readActions(address, entry, onshare) {
  const open = h("a", { class: "button", href: address, target: "_blank", rel: "noopener" }, "Open");
  const download = h("a", { class: "button", href: address, download: entry.name }, icon("download"), "Download");
  return h("div", { class: "actions" }, download, onshare && h("button", { onclick: onshare }, icon("link"), "Share"), open);
}

/** @param {Entry} entry */
function facts(entry) {
  /** @type {[string, string][]} */
  const rows = [
    ["Size", entry.size_bytes < 1000 ? counted(entry.size_bytes, "byte") : `${size(entry.size_bytes)} (${counted(entry.size_bytes, "byte")})`],
    ["Type", entry.content_type],
    ["Changed", moment(entry.modified_unix_ms)],
    ["ETag", entry.etag],
    ...Object.entries(entry.metadata),
  ];
  return h("dl", { class: "facts" }, rows.flatMap(([name, value]) => [h("dt", {}, name), h("dd", name === "ETag" ? { class: "cut", title: value } : {}, value)]));
}

/** @param {HTMLElement} section @param {string} bucket @param {Entry} entry @param {boolean} mayInspect @param {AbortSignal} signal */
async function showCopies(section, bucket, entry, mayInspect, signal) {
  try {
    const path = `/v1/metadata/${encodeURIComponent(bucket)}/${encodePath(entry.path)}`;
    const found = await call("GET", path, { query: { limit: CHUNKS_SHOWN }, signal });
    const steps = mayInspect ? await nextSteps(bucket, entry, signal) : [];
    fill(
      section,
      h("h3", {}, "Replicas"),
      found.is_inline ? recordCopies(found.record) : chunkCopies(found),
      steps.map((step) => h("p", { class: "soft" }, step)),
    );
  } catch (error) {
    // The right `get` covers a file's contents, but not its copies.
    if (hasStatus(error, 403)) section.remove();
    else noteFailure(error);
  }
}

/**
 * Return sentences about what the file survives, what is missing, and what repair does next.
 * @param {string} bucket @param {Entry} entry @param {AbortSignal} signal @returns {Promise<string[]>}
 */
async function nextSteps(bucket, entry, signal) {
  const found = await call("GET", `/v1/explain/${encodeURIComponent(bucket)}/${encodePath(entry.path)}`, { signal });
  const steps = found.next_steps.map((/** @type {string} */ step) => step.replace("nothing: all", "All"));
  const replicas = found.nodes.filter((/** @type {{role: string}} */ one) => one.role === "owner");
  return found.survives ? [`The object ${survivalInWords(found.survives, found.hardware, replicas.length)}.`, ...steps] : steps;
}

/** @param {Record<string, string>} record {node: state} */
function recordCopies(record) {
  return h("ul", { class: "holders" }, Object.entries(record).map(([node, state]) => h("li", {}, cell(state), node, " ", h("span", { class: "soft" }, state))));
}

/** @param {{chunks: Chunk[], chunk_count: number, chunk_size_bytes: number}} found */
function chunkCopies({ chunks, chunk_count, chunk_size_bytes }) {
  const nodes = [...new Set(chunks.flatMap((one) => Object.keys(one.copies)))].sort(byName);
  const head = h("tr", {}, h("th", { scope: "col" }, "Chunk"), nodes.map((node) => h("th", { scope: "col" }, node)));
  const rows = chunks.map((chunk) =>
    h("tr", {}, h("th", { scope: "row", class: "number" }, chunk.index + 1), nodes.map((node) => h("td", {}, piecesOn(node, chunk)))),
  );
  const rest = chunk_count - chunks.length;
  return h(
    "div",
    {},
    h("p", { class: "soft" }, `${counted(chunk_count, "chunk")} of up to ${size(chunk_size_bytes)}`),
    chunks.some((one) => one.fragments?.length) && h("p", { class: "soft" }, "A narrow mark is a fragment. Any four of the six rebuild their chunk."),
    h("table", { class: "chunks" }, h("thead", {}, head), h("tbody", {}, rows)),
    rest > 0 && h("p", { class: "soft" }, `and ${counted(rest, "more", "more")}`),
  );
}

/** @param {string} node @param {Chunk} chunk */
function piecesOn(node, { copies, fragments }) {
  if (!fragments?.length) return node in copies && cell(copies[node]);
  return fragments.filter((one) => one.node === node).map(({ slot, state }) => cell(state, "copy fragment", `fragment ${slot} ${state}`));
}

/** @param {string} state what a node holds: a good copy, none, or one on its way */
function cell(state, kind = "copy", label = state) {
  const isGood = state === "present" || state === "current";
  return h("span", { class: `${kind} ${isGood ? "held" : "lacking"}`, title: label, role: "img", "aria-label": label });
}
