/** What a folder contains, page by page. */

import { call } from "../api.js";
import { byName } from "../format.js";

/**
 * @typedef {object} Entry
 * @property {string} path a folder's ends with "/"
 * @property {string} name the last part of the path
 * @property {string} [place] the subfolder in which a search has found it
 * @property {boolean} isFolder
 * @property {number} size_bytes
 * @property {number} modified_unix_ms
 * @property {string} content_type
 * @property {string} etag
 * @property {Record<string, string>} metadata the client's own, names in lower case
 * @property {Record<string, string>} [headers] others that it is served with
 * @property {number} siblings versions that stand beside this one
 * @property {string} [version_id]
 * @property {boolean} [is_delete_marker] also of an object that is only in the trash, and of a folder that has only deleted objects
 * @property {{unix_ms: number, is_delete: boolean, key?: string}} [ended] what has put it into the trash
 */
/** @typedef {(string | null)[]} Cursors one for each listing that a folder is made of; null for one that has ended */

/** A folder of up to this many entries is loaded at once, and can be sorted without waiting. */
export const WHOLE_MAX = 5000;
/** Pages that are loaded at once. Those of deleted objects can be empty for long. */
const PAGES_MAX = 10;
/** Entries that a search or a count reads before it asks whether to go on. */
export const STEP_MAX = 20 * WHOLE_MAX;

/** Entries of one folder, loaded as far as they are needed. */
export class FolderListing {
  /**
   * @param {string} bucket @param {string} prefix ends with "/" or is empty @param {string} begins first letters of names
   * @param {FolderMode} mode @param {Versioning} [versioning] needed to show deleted objects
   */
  constructor(bucket, prefix, begins = "", mode = {}, versioning = undefined) {
    this.bucket = bucket;
    this.prefix = prefix;
    this.begins = begins;
    this.mode = mode;
    /** @type {{route: string, latest?: true, deleted?: true}[]} */
    this.sources = [mode.deleted && versioning?.status !== "off" ? { route: "versions", latest: true } : { route: "files" }];
    // Only the usual listing tells which folders still have objects. It comes first, so that the entries of the others count.
    if (this.sources[0].latest) this.sources.unshift({ route: "files" });
    /** the folders that it has named so far @type {Set<string>} */
    this.liveFolders = new Set();
    /** the last path that it has named */
    this.liveUntil = "";
    if (mode.deleted && versioning?.trash_s) this.sources.push({ route: "files", deleted: true });
    /** the point in time as the node has understood it, in ISO 8601 */
    this.at = "";
    /** why that time may be shown incompletely @type {Set<string>} */
    this.warnings = new Set();
    /** paths whose version of that time is not kept @type {string[]} */
    this.unavailable = [];
    /** why the node refuses to list that time */
    this.refusal = "";
    /** @type {Entry[]} */
    this.entries = [];
    /** @type {Cursors | null} */
    this.cursor = null;
    this.isComplete = false;
    /** whether there is no such bucket */
    this.isMissing = false;
    /** @type {Promise<void> | null} */
    this.loading = null;
  }

  /** Load the next page; calls at the same time share it. @param {AbortSignal} signal @returns {Promise<void>} */
  more(signal) {
    if (this.isComplete) return Promise.resolve();
    this.loading ??= this.load(signal).finally(() => {
      this.loading = null;
    });
    return this.loading;
  }

  /** @param {AbortSignal} signal */
  async load(signal) {
    const pages = await Promise.all(this.sources.map(({ route, ...only }, i) => {
      const query = { prefix: this.prefix + this.begins, delimiter: "/", cursor: this.cursor?.[i], at: this.at || this.mode.at, ...only };
      return query.cursor === null ? { files: [], prefixes: [], cursor: null } : call("GET", `/v1/${route}/${encodeURIComponent(this.bucket)}`, { query, signal });
    }));
    for (const page of pages) this.add(page);
    if (pages.length > 1) this.entries = merged(this.entries);
    if (pages.length > 1) this.markDeletedFolders(pages[0]);
    this.isComplete = pages.every((page) => page.cursor === null);
    this.cursor = this.isComplete ? null : pages.map((page) => page.cursor);
  }

  /** @param {{files: Listed[], prefixes: string[], cursor: string | null}} live a page of the usual listing */
  markDeletedFolders({ files, prefixes, cursor }) {
    for (const path of prefixes) this.liveFolders.add(path);
    this.liveUntil = [this.liveUntil, files.at(-1)?.path ?? "", prefixes.at(-1) ?? ""].sort()[2];
    for (const one of this.entries) if (one.isFolder) one.is_delete_marker = !this.liveFolders.has(one.path) && (cursor === null || one.path < this.liveUntil);
  }

  /** @param {any} page */
  add(page) {
    if (this.mode.at) this.at = new Date(page.at_unix_ms).toISOString();
    for (const warning of page.warnings ?? []) this.warnings.add(warning);
    this.unavailable.push(...(page.unavailable ?? []));
    const files = (page.versions ?? page.files).map((/** @type {any} */ file) => {
      const deletion = this.mode.deleted && file.ended && { is_delete_marker: true, size_bytes: 0, modified_unix_ms: file.ended.unix_ms };
      return { ...file, ...deletion, isFolder: false, name: this.nameOf(file.path) };
    });
    const folders = page.prefixes.map((/** @type {string} */ path) => folderEntry(path, this.nameOf(path)));
    // A file "a/" marks the empty folder that the page is in; it is no entry of it.
    const found = [...files.filter((/** @type {Entry} */ file) => file.name), ...folders];
    this.entries.push(...found.sort(byPath));
  }

  /** Stand in for a listing that the key may not request. @param {string[]} folders */
  showOnly(folders) {
    this.entries = folders.map((path) => folderEntry(path, this.nameOf(path)));
    this.isComplete = true;
  }

  /** @param {string} path @returns {string} */
  nameOf(path) {
    return path.slice(this.prefix.length);
  }

  /** Load all, or as much as `max` entries take. @param {AbortSignal} signal @param {number} [max] */
  async all(signal, max = Infinity) {
    for (let pages = 0; !this.isComplete && this.entries.length < max; pages++) {
      if (max < Infinity && pages >= PAGES_MAX && this.entries.length) return;
      await this.more(signal);
    }
  }
}

/** @param {Entry} a @param {Entry} b */
const byPath = (a, b) => (a.path < b.path ? -1 : 1);

/** One entry for each path. What the bucket itself has counts before its trash. @param {Entry[]} entries */
function merged(entries) {
  const ranked = [...entries.filter((one) => one.ended), ...entries.filter((one) => !one.ended)];
  return [...new Map(ranked.map((one) => [one.path, one])).values()].sort(byPath);
}

/** @param {string} path @param {string} name @returns {Entry} */
function folderEntry(path, name) {
  return { path, name: name.replace(/\/$/, ""), isFolder: true, size_bytes: 0, modified_unix_ms: 0, content_type: "", etag: "", metadata: {}, siblings: 0 };
}

/** @type {Record<string, (a: Entry, b: Entry) => number>} */
const ORDERS = {
  name: (a, b) => byName(a.name, b.name) || byPath(a, b),
  size: (a, b) => a.size_bytes - b.size_bytes || ORDERS.name(a, b),
  time: (a, b) => a.modified_unix_ms - b.modified_unix_ms || ORDERS.name(a, b),
};

/**
 * Return the entries in an order, folders first.
 *
 * @param {Entry[]} entries @param {string} by name, size or time @param {boolean} isDescending @returns {Entry[]}
 */
export function sorted(entries, by, isDescending) {
  const sign = isDescending ? -1 : 1;
  return [...entries].sort((a, b) => Number(b.isFolder) - Number(a.isFolder) || sign * ORDERS[by](a, b));
}
