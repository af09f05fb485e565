/** A dialog for work that takes many requests. */

import { fill, h } from "./element.js";
import { ask } from "./notes.js";

/**
 * @typedef {object} Progress
 * @property {(text: string, share?: number) => void} report share: 0 to 1, if the total is known
 * @property {AbortSignal} signal aborted when the dialog is closed before the work is done
 */

/** @template T @param {string} title @param {(progress: Progress) => Promise<T>} work @returns {Promise<T>} */
export async function withProgress(title, work) {
  const bar = h("progress", { "aria-label": title, hidden: true });
  const status = h("p", { class: "soft", role: "status" }, "Starting…");
  const stop = new AbortController();
  const closed = ask({ title, content: [bar, status], submit: "Stop", isResult: true, read: () => true }).then(() => stop.abort());
  /** @type {Progress["report"]} */
  const report = (text, share) => {
    fill(status, text);
    bar.hidden = share === undefined;
    bar.value = share ?? 0;
  };
  // The page drives the work, so leaving it would stop halfway.
  addEventListener("beforeunload", (event) => event.preventDefault(), { signal: stop.signal });
  try {
    return await work({ report, signal: stop.signal });
  } finally {
    bar.closest("dialog")?.close();
    await closed;
  }
}
