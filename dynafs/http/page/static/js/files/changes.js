/** Making folders, and going through all that is in one. */

import { ApiError, call, fileUrl, send } from "../api.js";
import { counted } from "../format.js";
import { askText } from "../notes.js";
import { isBelow, refuseConflicts } from "../operations/journal.js";
import { withRetries } from "../retries.js";
import { folderAddress, go } from "../router.js";
import { listedAgain } from "./unchanged.js";

/** @typedef {Listed & {isFolder: boolean}} Chosen as much of an entry as an operation stores */

/** @param {string} bucket @param {string} prefix */
export async function newFolder(bucket, prefix) {
  const made = await askText({
    title: "New folder",
    label: "Name",
    submit: "Make folder",
    read: async (text) => {
      const name = text.trim().replace(/^\/+|\/+$/g, "");
      if (!name) throw new ApiError("Give the folder a name.", 0, "name_invalid");
      const path = `${prefix}${name}/`;
      refuseConflicts([`${bucket}/${path}`]);
      // An empty file whose name ends with "/" keeps an empty folder, as in other object stores.
      await send("PUT", fileUrl(bucket, path), { body: "", headers: { "Content-Type": "application/x-directory" } });
      return path;
    },
  });
  if (made) go(folderAddress(bucket, made));
}

/** A search can list a folder and also what is in it. @param {(Pick<Entry, "path" | "isFolder"> & Partial<Listed>)[]} entries @returns {Chosen[]} those that lie in none of the others */
export function outermost(entries) {
  const folders = new Set(entries.filter((one) => one.isFolder).map((one) => one.path));
  return entries.filter((one) => !isBelow(one.path, folders)).map(({ path, isFolder, etag = "", modified_unix_ms = 0 }) => ({ path, isFolder, etag, modified_unix_ms }));
}

/** @param {{path: string}[]} entries @returns {string} like “a.txt”, or "3 entries" */
export const titleOf = (entries) => (entries.length === 1 ? `“${entries[0].path.split("/").findLast(Boolean) ?? "/"}”` : counted(entries.length, "entry", "entries"));

/**
 * Yield the objects that entries stand for now, each with the path of its entry.
 *
 * @param {string} bucket @param {Chosen[]} entries @param {AbortSignal} signal @returns {AsyncGenerator<(Listed & {entry: string})[]>}
 */
export async function* filesOf(bucket, entries, signal) {
  yield (await listedAgain(bucket, entries.filter((one) => !one.isFolder), signal)).map((file) => ({ ...file, entry: file.path }));
  for (const { path: entry } of entries.filter((one) => one.isFolder)) {
    for await (const page of pagesBelow(bucket, entry, signal)) yield page.map((file) => ({ ...file, entry }));
  }
}

/**
 * @param {string} bucket @param {string} prefix @param {AbortSignal} [signal] @param {string} [delimiter] "/" leaves out what is in folders of this one
 * @returns {AsyncGenerator<Listed[]>}
 */
export async function* pagesBelow(bucket, prefix, signal, delimiter) {
  /** @type {string | null} */
  let cursor = null;
  do {
    const page = await withRetries(() => call("GET", `/v1/files/${encodeURIComponent(bucket)}`, { query: { prefix, delimiter, cursor }, signal }), signal);
    yield page.files;
    cursor = page.cursor;
  } while (cursor);
}
