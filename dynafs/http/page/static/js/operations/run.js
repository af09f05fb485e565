/** One run of an operation: its progress, and what has become of each object. */

import { ApiError, hasStatus } from "../api.js";
import { h } from "../element.js";
import { count, counted } from "../format.js";
import { ask } from "../notes.js";
import { Progress } from "../progress.js";
import { isTemporary } from "../retries.js";
import { journal } from "./journal.js";
import { Tally } from "./tally.js";

const AT_ONCE_MAX = 8;

export class Run extends Progress {
  /** @param {string} title */
  constructor(title) {
    super(title);
    this.tally = new Tally();
    /** of objects, if it is known */
    this.total = 0;
    /** why it has ended early */
    this.problem = "";
  }

  /** Closing this dialog leaves the work running. */
  show() {
    const hint = h("p", { class: "soft" }, "It goes on if you close this dialog, as long as the tab stays open.");
    return ask({ title: this.title, content: [this.bar, this.status, hint], submit: "Stop", staysOpen: true, read: () => this.stop() });
  }

  /** @param {string} outcome "done", "skipped" for good, "failed" for now, or one of the kind's own @param {string} path @param {string} [reason] */
  add(outcome, path, reason) {
    this.tally.add(outcome, path, reason);
    this.advance(this.tally.total);
  }

  /** @param {number} objects that have been dealt with */
  advance(objects) {
    if (this.total) this.report(`${count(objects)} of ${counted(Math.max(objects, this.total), "object")}`, objects / this.total);
    else this.report(counted(objects, "object"));
    journal.dispatchEvent(new Event("change"));
  }

  /**
   * Act on objects, some at once. One that is refused does not hold up the others.
   *
   * @template {{path: string}} T @param {T[]} items @param {(item: T) => Promise<string>} act resolves to why the object is left alone, or ""
   */
  each(items, act) {
    this.total = items.length;
    return atOnce(items, async (item) => {
      this.signal.throwIfAborted();
      try {
        const reason = await act(item);
        this.add(reason ? "skipped" : "done", item.path, reason);
      } catch (error) {
        // Without a node or a session, all others would fail too, each after its own retries.
        if (!(error instanceof ApiError) || isTemporary(error) || hasStatus(error, 401)) throw error;
        this.add("failed", item.path, error.message);
      }
    });
  }
}

/** Do something for all items, some at once; throws the first failure when nothing is under way any more. @template T @param {T[]} items @param {(item: T) => Promise<any>} action */
export async function atOnce(items, action) {
  const next = items.values();
  const work = async () => {
    for (const item of next) await action(item);
  };
  const ended = await Promise.allSettled(Array.from({ length: AT_ONCE_MAX }, work));
  for (const one of ended) if (one.status === "rejected") throw one.reason;
}
