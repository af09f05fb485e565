/** Making folders, and deleting with a time to take it back. */

import { ApiError, call, consoleHeader, fileUrl, rooted, send } from "../api.js";
import { counted } from "../format.js";
import { askText, note, noteFailure } from "../notes.js";
import { withRetries } from "../retries.js";
import { folderAddress, go } from "../router.js";
import { newerThanNow } from "./cutoff.js";
import { FILES_MAX, deleteFiles } from "./deletes.js";
import { fate } from "./history/wording.js";
import { hasConditions, onlyOver, writtenSince } from "./unchanged.js";

/** Files are deleted this long after the click, unless it is taken back. */
const UNDO_MS = 10_000;
const AT_ONCE_MAX = 8;
/** Deletions that a page sends while it is left: browsers drop requests beyond 256. */
const LAST_REQUESTS_MAX = 200;

/** Addresses of entries that are deleted unless that is taken back. @type {Set<string>} */
const leaving = new Set();

/** What carries out each deletion that can still be taken back, and its first files, null until they are known. @type {Map<() => Promise<void>, Listed[] | null>} */
const waiting = new Map();

addEventListener("beforeunload", (event) => {
  const paths = [...waiting.values()];
  if (paths.includes(null) || paths.flat().length > LAST_REQUESTS_MAX) event.preventDefault();
});

/** Delete at once what waits: a file that is stored now must not be deleted by an earlier click, and a bucket has to be empty. */
export async function finishDeletions() {
  await Promise.all([...waiting.keys()].map((act) => act()));
}

/** @param {string} bucket @param {string} path @returns {boolean} whether an entry is not to be shown any more */
export function isBeingDeleted(bucket, path) {
  return leaving.has(fileUrl(bucket, path));
}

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
      await finishDeletions();
      // An empty file whose name ends with "/" keeps an empty folder, as in other object stores.
      await send("PUT", fileUrl(bucket, path), { body: "", headers: { "Content-Type": "application/x-directory" } });
      return path;
    },
  });
  if (made) go(folderAddress(bucket, made));
}

/**
 * Delete entries after a while in which that can be taken back. Leaving the page deletes at once what waits, after a
 * question if that is more than a browser sends.
 *
 * @param {string} bucket @param {Entry[]} entries @param {() => void} onchanged called when the folder has to be read again
 * @param {import("./history/requests.js").Versioning} versioning
 */
export function removeEntries(bucket, entries, onchanged, versioning) {
  const what = entries.length === 1 ? `“${entries[0].name}”` : counted(entries.length, "entry", "entries");
  const addresses = entries.map((entry) => fileUrl(bucket, entry.path));
  const end = () => {
    clearTimeout(timer);
    waiting.delete(actOnce);
    removeEventListener("pagehide", actNow);
    for (const address of addresses) leaving.delete(address);
  };
  /** @type {Set<string>} */
  const kept = new Set();
  let isConditional = true;
  const described = hasConditions(bucket).then((found) => (isConditional = found));
  // The first files are listed now, for a page that is left; the others as they are deleted.
  const later = batchesOf(bucket, entries, kept);
  /** @type {Promise<Listed[]>} */
  const first = later.next().then(({ value }) => value ?? []);
  const batches = async function* () {
    const files = await first;
    for (const { path } of await writtenSince(bucket, files)) kept.add(path);
    yield files.filter(({ path }) => !kept.has(path));
    yield* later;
  };
  const act = async () => {
    try {
      await deleteFiles(bucket, batches(), await described, (path) => kept.add(path));
    } catch (error) {
      noteFailure(error);
    }
    if (kept.size) note(`Kept ${counted(kept.size, "object")} written meanwhile, such as ${[...kept][0]}`);
    end();
    onchanged();
  };
  /** @type {Promise<void> | undefined} */
  let work;
  const actOnce = () => {
    clearTimeout(timer);
    removeNote();
    return (work ??= act());
  };
  const actNow = () => {
    const known = waiting.get(actOnce) ?? [];
    end();
    for (const { path, etag } of known) void fetch(rooted(fileUrl(bucket, path)), { method: "DELETE", keepalive: true, headers: { ...consoleHeader(), ...(isConditional && onlyOver(etag)) } });
  };
  const timer = setTimeout(actOnce, UNDO_MS);
  waiting.set(actOnce, null);
  first.then((found) => waiting.has(actOnce) && waiting.set(actOnce, found), () => {});
  addEventListener("pagehide", actNow);
  for (const address of addresses) leaving.add(address);
  const onaction = () => {
    end();
    onchanged();
  };
  const outlook = versioning.status === "off" ? "" : `. What you delete ${fate(versioning)}.`;
  const removeNote = note(`${what} deleted${outlook}`, { action: "Undo", onaction, lasts_ms: UNDO_MS });
}

/** Yield the files, and all files in folders, whenever they fill a request. @param {string} bucket @param {Entry[]} entries @param {Set<string>} kept gets the paths of newer ones @returns {AsyncGenerator<Listed[]>} */
async function* batchesOf(bucket, entries, kept) {
  /** @type {Listed[]} */
  const files = entries.filter((entry) => !entry.isFolder);
  let isNewer;
  for (const folder of entries.filter((entry) => entry.isFolder)) {
    isNewer ??= await newerThanNow();
    for await (const page of pagesBelow(bucket, folder.path, undefined, withRetries)) {
      for (const file of page) {
        if (isNewer(file)) kept.add(file.path);
        else files.push(file);
      }
      if (files.length >= FILES_MAX) yield files.splice(0);
    }
  }
  yield files;
}

/** Do something for all paths, some at once; throws the first failure when nothing is under way any more. @param {string[]} paths @param {(path: string) => Promise<any>} action */
export async function atOnce(paths, action) {
  const next = paths.values();
  const work = async () => {
    for (const path of next) await action(path);
  };
  const ended = await Promise.allSettled(Array.from({ length: AT_ONCE_MAX }, work));
  for (const one of ended) if (one.status === "rejected") throw one.reason;
}

/**
 * @param {string} bucket @param {string} prefix @param {string} [delimiter] "/" leaves out what is in folders of this one
 * @returns {Promise<Listed[]>} all files below a folder
 */
export async function filesBelow(bucket, prefix, delimiter) {
  /** @type {Listed[]} */
  const files = [];
  for await (const page of pagesBelow(bucket, prefix, delimiter)) files.push(...page);
  return files;
}

/**
 * @param {string} bucket @param {string} prefix @param {string} [delimiter] @param {(request: () => Promise<any>) => Promise<any>} [attempt]
 * @returns {AsyncGenerator<Listed[]>}
 */
export async function* pagesBelow(bucket, prefix, delimiter, attempt = (request) => request()) {
  /** @type {string | null} */
  let cursor = null;
  do {
    const page = await attempt(() => call("GET", `/v1/files/${encodeURIComponent(bucket)}`, { query: { prefix, delimiter, cursor } }));
    yield page.files;
    cursor = page.cursor;
  } while (cursor);
}
