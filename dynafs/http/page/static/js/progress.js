/** The progress of work that takes many requests, and a dialog that shows it. */

import { fill, h } from "./element.js";
import { ask } from "./notes.js";

export class Progress {
  /** @param {string} title */
  constructor(title) {
    this.title = title;
    this.controller = new AbortController();
    this.signal = this.controller.signal;
    this.bar = h("progress", { "aria-label": title, hidden: true });
    this.status = h("p", { class: "soft", role: "status" }, "Starting…");
  }

  /** @param {string} text @param {number} [share] 0 to 1, if the total is known */
  report(text, share) {
    fill(this.status, this.signal.aborted ? "Stopping…" : text);
    this.bar.hidden = share === undefined;
    this.bar.value = share ?? 0;
  }

  stop() {
    this.controller.abort();
    this.report("");
  }

  /** Close the dialog that shows it, if there is one. */
  hide() {
    this.bar.closest("dialog")?.close();
  }
}

/** Run work that only reads. Closing its dialog stops it. @template T @param {string} title @param {(progress: Progress) => Promise<T>} work @returns {Promise<T>} */
export async function lookUp(title, work) {
  const progress = new Progress(title);
  const closed = ask({ title, content: [progress.bar, progress.status], submit: "Stop", isResult: true, read: () => true }).then(() => progress.stop());
  try {
    const found = await work(progress);
    progress.signal.throwIfAborted();
    return found;
  } finally {
    progress.hide();
    await closed;
  }
}
