/** What a folder is drawn with: the way up, rows, and what stands where there is nothing. */

import { fileUrl, url } from "../api.js";
import { h } from "../element.js";
import { uploadExample } from "../endpoints.js";
import { ago, moment, size } from "../format.js";
import { icon, typeIcon } from "../icons.js";
import { note } from "../notes.js";
import { folderAddress } from "../router.js";
import { makeBucket } from "./buckets.js";
import { encryptionMark, NEEDS_KEY, needsKey } from "./encryption.js";

/** Longer addresses are refused by nodes and by proxies before them. */
const ADDRESS_LENGTH_MAX = 8000;

const HAS_SIBLINGS = "It has concurrent versions. Choose one of them in its details.";

/** What stands for the name of a folder in "a//b.txt". */
const NO_NAME = "(no name)";

/** @param {Entry} entry @param {import("../element.js").Child} folderSize @returns {HTMLElement[]} */
export function cells(entry, folderSize) {
  const name = h("span", { class: entry.is_delete_marker ? "name deleted" : "name", role: "gridcell" }, entry.isFolder ? icon("files") : typeIcon(entry.content_type), h("span", {}, entry.name || NO_NAME), encryptionMark(entry), entry.place && h("span", { class: "soft" }, ` in ${entry.place}`));
  if (entry.isFolder) return [name, h("span", { class: "size number", role: "gridcell" }, entry.is_delete_marker ? h("span", { class: "tag deleted" }, "Deleted") : folderSize)];
  return [
    name,
    h("span", { class: "size number", role: "gridcell" }, entry.is_delete_marker ? h("span", { class: "tag deleted" }, entry.ended ? "In trash" : "Deleted") : size(entry.size_bytes)),
    h("span", { class: "time number soft", role: "gridcell", title: moment(entry.modified_unix_ms) }, ago(entry.modified_unix_ms)),
  ];
}

/** The folders above, each of which takes what is dropped on it. @param {string} bucket @param {string} prefix @param {FolderMode} mode @returns {HTMLElement} */
export function breadcrumb(bucket, prefix, mode) {
  const folders = prefix.split("/").slice(0, -1);
  const paths = ["", ...folders.map((_, i) => `${folders.slice(0, i + 1).join("/")}/`)];
  const steps = [
    h("a", { href: "/ui/files/" }, "Objects"),
    ...paths.map((path, i) => h("a", { href: folderAddress(bucket, path, mode), "data-folder": path }, i ? folders[i - 1] || NO_NAME : bucket)),
  ];
  steps.at(-1)?.setAttribute("aria-current", "page");
  return h("nav", { class: "breadcrumb grow", "aria-label": "Folders above" }, steps.flatMap((step, i) => (i ? [icon("right"), step] : [step])));
}

/** @param {string} bucket @param {Entry} entry @param {FolderMode} mode @returns {string} */
export function entryUrl(bucket, entry, mode) {
  return url(fileUrl(bucket, entry.path), { at: mode.at });
}

/**
 * A link that downloads a file, or several files and folders as one archive.
 *
 * @param {string} bucket @param {string} prefix @param {Entry[]} chosen @param {boolean} isAll @param {FolderMode} mode @returns {HTMLElement}
 */
export function downloadLink(bucket, prefix, chosen, isAll, mode) {
  const [one] = chosen;
  const isFile = chosen.length === 1 && !one.isFolder;
  const names = isAll ? null : JSON.stringify(chosen.map((entry) => entry.path.slice(prefix.length)));
  const address = isFile ? entryUrl(bucket, one, mode) : url(`/v1/archives/${encodeURIComponent(bucket)}`, { prefix, names, at: mode.at });
  const content = [icon("download"), "Download"];
  const unreadable = chosen.find((entry) => needsKey(entry) || (isFile && entry.siblings));
  if (!unreadable && address.length <= ADDRESS_LENGTH_MAX) return h("a", { class: "button plain", href: address, download: isFile ? one.name : "" }, content);
  const reason = unreadable ? `“${unreadable.name}”: ${needsKey(unreadable) ? NEEDS_KEY : HAS_SIBLINGS}` : "These are too many names for one archive. Select fewer, or the whole folder.";
  const explain = () => note(reason, { isFailure: true });
  return h("button", { class: "plain", onclick: explain }, content);
}

/** @param {import("./search.js").FolderSearch} search */
export function nothingFound({ text, isComplete, isRunning }) {
  const title = isComplete ? `No name contains “${text}”` : isRunning ? "Searching…" : `No match for “${text}” so far`;
  return h("div", { class: "empty" }, icon("search"), h("h2", {}, title));
}

/** @param {string} bucket @param {string} prefix @param {boolean} mayWrite */
export function nothingHere(bucket, prefix, mayWrite) {
  if (!mayWrite) return h("div", { class: "empty" }, icon("files"), h("h2", {}, "There are no objects here"));
  return h("div", { class: "empty" }, icon("upload"), h("h2", {}, "Drop files or folders here"), h("p", {}, "or store one from a terminal:"), uploadExample(fileUrl(bucket, `${prefix}photo.jpg`)));
}

/** @param {string} refusal of the node, or empty */
export function nothingThen(refusal) {
  return h("div", { class: "empty" }, icon("clock"), h("h2", {}, refusal ? "This time cannot be shown" : "No objects from that time are here"), h("p", {}, refusal));
}

export function nothingAllowed() {
  return h("div", { class: "empty" }, icon("lock"), h("h2", {}, "Your key may not list this folder"), h("a", { class: "button", href: "/ui/files/" }, "Go to objects"));
}

export function nothingSeen() {
  const text = h("p", {}, "Your key may store objects here, but not see them. ", h("a", { href: "/ui/transfers" }, "Transfers"), " shows what you send.");
  return h("div", { class: "empty" }, icon("upload"), h("h2", {}, "Drop files or folders here"), text);
}

/** @param {string} bucket @param {boolean} mayMake */
export function noSuchBucket(bucket, mayMake) {
  const make = mayMake && h("button", { class: "primary", onclick: () => makeBucket(bucket) }, icon("add"), "Make this bucket");
  const text = `It may have been deleted, or its name is spelled differently.${mayMake ? " To make it, you can also drop files here." : ""}`;
  return h("div", { class: "empty" }, icon("bucket"), h("h2", {}, `There is no bucket “${bucket}”`), h("p", {}, text), make);
}
