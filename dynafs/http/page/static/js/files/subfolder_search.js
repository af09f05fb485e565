/** The objects at any depth of a folder whose names contain a text. The nodes search for them, except in the past. */

import { call, hasStatus } from "../api.js";
import { STEP_MAX } from "./listing.js";

export class SubfolderSearch {
  /** @param {Scope} scope @param {FolderMode} mode @param {string} text */
  constructor(scope, mode, text) {
    this.scope = scope;
    this.at = mode.at;
    // Brackets make a wildcard a plain character.
    const name = `*${text.replace(/[*?[]/g, "[$&]")}*`;
    const search = { prefix: scope.prefix, name: text.includes("/") ? `*${name}` : name, ignore_case: true };
    const hasPast = scope.versioning.status !== "off" || scope.versioning.trash_s;
    /** the searches that have not ended @type {object[]} */
    this.left = !text ? [] : mode.deleted && hasPast ? [search, { ...search, deleted: true }] : [search];
    this.cursor = "";
    this.searched = 0;
    /** @type {Entry[]} */
    this.matches = [];
    /** whether the key may list only one folder at a time */
    this.isRefused = false;
  }

  get isComplete() {
    return !this.left.length;
  }

  /**
   * Go on until there are `max` more matches. The past has to be listed, which stops after a step.
   *
   * @param {number} max @param {(entries: Entry[]) => Entry[]} matching @param {AbortSignal} signal @param {() => void} onpage
   */
  async scan(max, matching, signal, onpage) {
    const [matchesMax, searchedMax] = [this.matches.length + max, this.at ? this.searched + STEP_MAX : Infinity];
    while (!this.isComplete && this.matches.length < matchesMax && this.searched < searchedMax) {
      const page = await this.read(signal);
      signal.throwIfAborted();
      const entries = page.files.filter((one) => one.path !== this.scope.prefix).map((one) => this.entryOf(one));
      this.matches.push(...(this.at ? matching(entries) : entries));
      this.searched += page.searched ?? entries.length;
      this.cursor = page.cursor ?? "";
      if (!this.cursor) this.left.shift();
      onpage();
    }
  }

  /** @param {AbortSignal} signal @returns {Promise<{files: Entry[], cursor: string | null, searched?: number}>} */
  async read(signal) {
    const { at, cursor, scope: { bucket, prefix } } = this;
    try {
      if (at) return await call("GET", `/v1/files/${encodeURIComponent(bucket)}`, { query: { prefix, at, cursor }, signal });
      return await call("POST", `/v1/find/${encodeURIComponent(bucket)}`, { json: { ...this.left[0], cursor }, signal });
    } catch (error) {
      if (!hasStatus(error, 403)) throw error;
      this.isRefused = true;
      return { files: [], cursor: null };
    }
  }

  /** @param {Entry} file @returns {Entry} */
  entryOf(file) {
    const [, place, name, slash] = /^(.*?)([^/]*)(\/?)$/s.exec(file.path.slice(this.scope.prefix.length)) ?? [];
    const deletion = !this.at && file.ended && { is_delete_marker: true, size_bytes: 0, modified_unix_ms: file.ended.unix_ms };
    // In the list, `ended` means that only the trash has it. A search also gives it to an object behind a delete marker.
    const ended = deletion && this.scope.versioning.status !== "off" ? undefined : file.ended;
    return { ...file, ...deletion, ended, isFolder: Boolean(slash), name, place };
  }
}
