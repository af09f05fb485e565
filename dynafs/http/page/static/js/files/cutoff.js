/** Keeps a delete that lists as it goes away from what was written after its start; as in `dynafs rm -r`. */

import { send } from "../api.js";
import { withRetries } from "../retries.js";

/** A date so far beyond the present comes from a wrong clock. Such an object must not become impossible to delete. */
const AHEAD_MS_MAX = 60_000;

/** @returns {Promise<(file: {modified_unix_ms: number}) => boolean>} whether a file is dated after the node's current second */
export async function newerThanNow() {
  const { headers } = await withRetries(() => send("GET", "/healthz"));
  const askedMs = Date.now();
  const cutoffMs = (Date.parse(headers.get("Date") ?? "") || askedMs) + 1000;
  return ({ modified_unix_ms }) => modified_unix_ms >= cutoffMs && modified_unix_ms - cutoffMs < Date.now() - askedMs + AHEAD_MS_MAX;
}
