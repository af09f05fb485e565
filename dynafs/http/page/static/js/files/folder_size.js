/** The size of a folder. Nodes keep totals only for buckets, so this lists its objects, on demand and in bounded steps. */

import { ApiError, call } from "../api.js";
import { h, redraw } from "../element.js";
import { counted, moment, size } from "../format.js";
import { ask } from "../notes.js";
import { STEP_MAX } from "./listing.js";

/** @typedef {{objects: number, bytes: number, isComplete: boolean, began_unix_ms: number}} FolderSize */

/** @param {FolderSize} total */
function inWords({ objects, bytes, isComplete }) {
  return `${isComplete ? "" : "At least "}${size(bytes)} in ${counted(objects, "object")}`;
}

/** What a folder's row has in place of a size. @param {FolderSize | undefined} total @param {() => void} onclick */
export function sizeButton(total, onclick) {
  const title = total && `${inWords(total)}, counted ${moment(total.began_unix_ms)}`;
  const text = total ? `${total.isComplete ? "" : "≥ "}${size(total.bytes)}` : "Calculate";
  // The list is a single tab stop; the footer has the same for the keyboard.
  return h("button", { class: total ? "plain" : "plain unknown", tabindex: "-1", title, onclick }, text);
}

/**
 * Count in a dialog. Closing it ends the count, and resolves to what is known by then.
 *
 * @param {string} bucket @param {string} prefix @param {string} [at] a point in time @returns {Promise<FolderSize | undefined>}
 */
export async function measureFolder(bucket, prefix, at) {
  const counter = new Counter(bucket, { prefix, at });
  const scope = h("p", { class: "soft" }, `With subfolders, and without ${at ? "the versions of other times" : "old versions"}, incomplete uploads and replicas.`);
  const closed = ask({ title: `Size of ${bucket}/${prefix}`, content: [counter.element, scope], submit: "Close", isResult: true, read: () => true });
  void counter.step();
  await closed;
  counter.stop();
  const { total } = counter;
  return total.isComplete || total.objects ? total : undefined;
}

class Counter {
  /** @param {string} bucket @param {{prefix: string, at?: string, cursor?: string | null}} query of the listing */
  constructor(bucket, query) {
    this.address = `/v1/files/${encodeURIComponent(bucket)}`;
    this.query = query;
    /** @type {FolderSize} */
    this.total = { objects: 0, bytes: 0, isComplete: false, began_unix_ms: Date.now() };
    this.failure = "";
    this.work = new AbortController();
    this.element = h("div", { class: "folder-size" });
  }

  async step() {
    this.work = new AbortController();
    this.failure = "";
    const { signal } = this.work;
    let listed = 0;
    try {
      while (!this.total.isComplete && listed < STEP_MAX) {
        this.draw();
        listed += await this.addPage(signal);
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ApiError)) throw error;
      this.failure = error.message;
    }
    this.stop();
  }

  /** @param {AbortSignal} signal @returns {Promise<number>} its length */
  async addPage(signal) {
    const { files, cursor } = await call("GET", this.address, { query: this.query, signal });
    signal.throwIfAborted();
    for (const { path, size_bytes } of files) {
      // The console shows the marker of an empty folder as that folder, not as an object.
      if (size_bytes || !path.endsWith("/")) this.total.objects += 1;
      this.total.bytes += size_bytes;
    }
    this.query.cursor = cursor;
    this.total.isComplete = cursor === null;
    return files.length;
  }

  stop() {
    this.work.abort();
    this.draw();
  }

  draw() {
    const isStopped = this.work.signal.aborted;
    const button = h("button", { type: "button", onclick: () => (isStopped ? this.step() : this.stop()) }, isStopped ? "Count further" : "Stop");
    const failure = this.failure && h("p", { class: "bad", role: "alert" }, this.failure);
    redraw(this.element, h("strong", { role: "status" }, inWords(this.total)), !this.total.isComplete && button, failure);
  }
}
