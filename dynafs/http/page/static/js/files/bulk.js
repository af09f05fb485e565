/** An action on many objects, with its progress, and afterwards what became of each. */

import { ApiError } from "../api.js";
import { count, counted } from "../format.js";
import { ask, note } from "../notes.js";
import { withProgress } from "../progress.js";
import { atOnce } from "./changes.js";
import { Tally } from "./history/tally.js";

/** @typedef {(bucket: string, path: string, signal: AbortSignal) => Promise<string>} FileAction resolves to why the file is left alone, or "" */

/** @param {string} bucket @param {string[]} paths @param {FileAction} act @param {string} title @param {string} done */
export async function forAll(bucket, paths, act, title, done) {
  const tally = new Tally();
  await withProgress(title, ({ report, signal }) =>
    atOnce(paths, async (path) => {
      try {
        signal.throwIfAborted();
        const reason = await act(bucket, path, signal);
        tally.add(reason ? "skipped" : "done", path, reason);
      } catch (error) {
        tally.add("failed", path, reasonOf(error, signal));
      }
      report(`${count(tally.total)} of ${counted(paths.length, "object")}`, tally.total / paths.length);
    }),
  );
  await showOutcomes(tally, done);
}

/** Throws an error that is neither a refusal nor due to a stop. @param {unknown} error @param {AbortSignal} signal */
export function reasonOf(error, signal) {
  if (error instanceof ApiError) return error.message;
  if (signal.aborted) return "Stopped.";
  throw error;
}

/** @param {Tally} tally @param {string} done */
export async function showOutcomes(tally, done) {
  if (tally.count("done") === tally.total) note(`${counted(tally.total, "object")} ${done}`);
  else await ask({ title: `Not all objects were ${done}`, content: [tally.show({ done, skipped: "left alone", failed: "not finished" })], submit: "Close", isResult: true, read: () => true });
}
