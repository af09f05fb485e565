/** Uploads: four at a time, each with its progress, until they are stored or taken back. */

import { ApiError } from "../api.js";
import { counted } from "../format.js";
import { askBeforeLeaving } from "../leaving.js";
import { noteFailure } from "../notes.js";
import { refuseConflicts } from "../operations/journal.js";
import { discard, sendFile } from "./sending.js";

const AT_ONCE_MAX = 4;
/** Seconds over which the speed is measured. */
const SPEED_WINDOW_S = 5;
/** A small file takes about as long as this many bytes of a large one: the node replies to each. */
const FILE_COST_BYTES = 256 * 1024;

/** @typedef {"waiting" | "sending" | "stored" | "failed" | "cancelled"} State */

/** One file on its way. */
export class Transfer {
  /** @param {string} bucket @param {string} path @param {File} file @param {boolean} isNew whether it must not replace another one @param {string} [etag] of one that it may replace all the same */
  constructor(bucket, path, file, isNew, etag) {
    this.bucket = bucket;
    this.path = path;
    this.file = file;
    this.isNew = isNew;
    this.etag = etag;
    /** whether it was refused because it may replace another one */
    this.isTaken = false;
    /** whether it may replace any other one */
    this.isForced = false;
    /** @type {State} */
    this.state = "waiting";
    this.sent_bytes = 0;
    this.problem = "";
    this.controller = new AbortController();
  }

  get isOver() {
    return this.state === "stored" || this.state === "cancelled";
  }
}

export class Transfers {
  constructor() {
    /** @type {Transfer[]} */
    this.all = [];
    /** @type {Set<() => void>} */
    this.watchers = new Set();
    /** @type {Set<(transfer: Transfer) => void>} */
    this.storedWatchers = new Set();
    /** @type {[number, number, number][]} time in ms, bytes sent by then, and the same with `FILE_COST_BYTES` for each file */
    this.samples = [];
    askBeforeLeaving(() => (this.active.length ? [`Uploading ${counted(this.active.length, "file")}`] : []));
  }

  /** Without those that wait for a question. */
  get failed() {
    return this.all.filter((one) => one.state === "failed" && !one.isTaken);
  }

  get active() {
    return this.all.filter((one) => one.state === "waiting" || one.state === "sending");
  }

  /** @param {() => void} watcher @param {AbortSignal} [signal] */
  onchange(watcher, signal) {
    this.watchers.add(watcher);
    signal?.addEventListener("abort", () => this.watchers.delete(watcher));
  }

  /** @param {(transfer: Transfer) => void} watcher @param {AbortSignal} signal */
  onstored(watcher, signal) {
    this.storedWatchers.add(watcher);
    signal.addEventListener("abort", () => this.storedWatchers.delete(watcher));
  }

  /** @param {string} bucket @param {string} prefix @param {(PickedFile & {etag?: string})[]} files @param {boolean} [areNew] whether they must not replace others */
  add(bucket, prefix, files, areNew = false) {
    this.all.push(...files.map(({ file, path, etag }) => new Transfer(bucket, prefix + path, file, areNew, etag)));
    this.next();
  }

  /** @param {Transfer} transfer */
  cancel(transfer) {
    transfer.state = "cancelled";
    transfer.controller.abort();
    discard(transfer.bucket, transfer.path, transfer.file).catch(noteFailure);
    this.next();
  }

  /** @param {Transfer} transfer */
  retry(transfer) {
    transfer.state = "waiting";
    transfer.problem = "";
    this.next();
  }

  clear() {
    this.all = this.all.filter((one) => !one.isOver);
    this.changed();
  }

  next() {
    const sending = this.all.filter((one) => one.state === "sending").length;
    for (const one of this.all.filter((each) => each.state === "waiting").slice(0, AT_ONCE_MAX - sending)) void this.start(one);
    this.changed();
  }

  /** @param {Transfer} one */
  async start(one) {
    one.state = "sending";
    one.sent_bytes = 0;
    // A transfer that is cancelled and tried again has another one by the time this attempt ends.
    const controller = new AbortController();
    one.controller = controller;
    const onprogress = (/** @type {number} */ bytes) => {
      one.sent_bytes = bytes;
      this.changed();
    };
    try {
      refuseConflicts([`${one.bucket}/${one.path}`]);
      await sendFile({ bucket: one.bucket, path: one.path, file: one.file, isNew: one.isNew, etag: one.etag, isForced: one.isForced, signal: controller.signal, onprogress });
      one.state = "stored";
      one.sent_bytes = one.file.size;
      for (const watcher of this.storedWatchers) watcher(one);
    } catch (error) {
      if (!controller.signal.aborted) {
        one.state = "failed";
        // Buckets whose nodes may hold different versions cannot tell: 501.
        one.isTaken = one.isNew && error instanceof ApiError && (error.status === 412 || error.status === 501);
        one.problem = error instanceof Error ? error.message : String(error);
      }
    }
    this.next();
  }

  changed() {
    const sent = this.all.reduce((sum, one) => sum + one.sent_bytes, 0);
    const stored = this.all.filter((one) => one.state === "stored").length;
    this.samples.push([performance.now(), sent, sent + stored * FILE_COST_BYTES]);
    while (performance.now() - this.samples[0][0] > SPEED_WINDOW_S * 1000) this.samples.shift();
    for (const watcher of this.watchers) watcher();
  }

  /** Return the speed over the last seconds. */
  get bytesPerSecond() {
    return this.perSecond(1);
  }

  /** Return how long the active ones take at this speed, Infinity while nothing moves. */
  get secondsLeft() {
    const left = this.active.reduce((sum, one) => sum + one.file.size - one.sent_bytes + FILE_COST_BYTES, 0);
    return left / this.perSecond(2);
  }

  /** @param {1 | 2} column of the samples @returns {number} */
  perSecond(column) {
    const [first, last] = [this.samples[0] ?? [0, 0, 0], this.samples.at(-1) ?? [0, 0, 0]];
    return last[0] > first[0] ? Math.max(0, ((last[column] - first[column]) / (last[0] - first[0])) * 1000) : 0;
  }
}
