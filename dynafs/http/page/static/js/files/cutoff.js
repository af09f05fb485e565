/** Keeps a delete that lists as it goes away from what was written after its start; as in `dynafs rm -r`. */

import { send } from "../api.js";
import { withRetries } from "../retries.js";

/** A date so far beyond the present comes from a wrong clock. Such an object must not become impossible to delete. */
const AHEAD_MS_MAX = 60_000;

/** @returns {Promise<number>} the start of the node's current second, in Unix milliseconds */
export async function nodeSecond() {
  const { headers } = await withRetries(() => send("GET", "/healthz"));
  return Date.parse(headers.get("Date") ?? "") || Date.now();
}

/** @typedef {{secondMs: number, askedMs: number}} Start when something began, by the clocks of the node and of the browser */

/** @returns {Promise<Start>} */
export const startNow = async () => ({ secondMs: await nodeSecond(), askedMs: Date.now() });

/** @param {Start} start @returns {(file: {modified_unix_ms: number}) => boolean} whether a file is dated after that second */
export function newerThan({ secondMs, askedMs }) {
  const cutoffMs = secondMs + 1000;
  return ({ modified_unix_ms }) => modified_unix_ms >= cutoffMs && modified_unix_ms - cutoffMs < Date.now() - askedMs + AHEAD_MS_MAX;
}
