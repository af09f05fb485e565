/**
 * The time limits of all requests, and whether what the page shows may be stale.
 *
 * No fixed limit fits both a listing and a large copy. So, like the Python client, the page asks for /healthz while a request
 * stands still, and gives up only when the node shows no sign of life. Time is counted in ticks, so that the sleep of a laptop
 * is not held against the node.
 */

/** Seconds of silence after which the node is probed, the page says so, and requests fail. */
const [PROBE_S, STALE_S, SILENT_S_MAX] = [5, 15, 60];
const PROBE_MS_MAX = 30_000;
const HEALTH = new URL("../../../../healthz", import.meta.url);
const NO_REPLY = "This node does not reply. What is on the page may be old; it goes on when the node is back.";

/**
 * For how long a request is quiet by nature, and may stand still although probes are answered: behind a load balancer, another
 * node may answer them. A browser hides the progress of a write, so that gets as long as a session lasts.
 */
export const LIMITS = {
  read: { quiet_s: 0, still_s_max: 600 },
  write: { quiet_s: 0, still_s_max: 12 * 3600 },
  stream: { quiet_s: 15, still_s_max: 40 },
};

/** @type {Set<{quiet_s: number, still_s_max: number, still_s: number, limit: AbortController}>} */
const waiting = new Set();
/** Why the page may be stale, by who has found it. @type {Map<unknown, string>} */
const doubts = new Map();
/** Sends "stale" when `whyStale` may have changed, and "back" when the node replies again after a request has failed. */
export const liveness = new EventTarget();
let silent_s = 0;
let timer = 0;
let isProbing = false;
let hasFailed = false;

/** @returns {string} empty while the page is up to date */
export const whyStale = () => doubts.get(HEALTH) ?? [...doubts.values()].at(0) ?? "";

/** @param {unknown} source @param {string} reason empty once the source has no doubt any more @param {AbortSignal} [view] ends the doubt */
export function setStale(source, reason, view) {
  if (reason && !doubts.has(source)) view?.addEventListener("abort", () => setStale(source, ""));
  if (reason && !view?.aborted) doubts.set(source, reason);
  else doubts.delete(source);
  liveness.dispatchEvent(new Event("stale"));
}

/**
 * Watch a request until `end` is called. It has to call `moved` with each progress, and to stop at the returned signal.
 *
 * @param {typeof LIMITS.read} limits @param {AbortSignal} [signal] of the caller
 */
export function watchRequest(limits, signal) {
  const one = { ...limits, still_s: 0, limit: new AbortController() };
  waiting.add(one);
  timer ||= setTimeout(tick, 1000);
  return {
    signal: signal ? AbortSignal.any([signal, one.limit.signal]) : one.limit.signal,
    moved: () => void (one.still_s = silent_s = 0),
    end: () => void waiting.delete(one),
  };
}

/** Say that a request got no reply. The page is stale until a probe gets one. */
export function noteNoReply() {
  hasFailed = true;
  setStale(HEALTH, NO_REPLY);
  timer ||= setTimeout(tick, 1000);
}

function tick() {
  const isDown = doubts.has(HEALTH);
  const isOverdue = [...waiting].some((one) => one.still_s >= one.quiet_s);
  silent_s = isDown || isOverdue ? silent_s + 1 : 0;
  for (const one of waiting) {
    one.still_s += 1;
    if (Math.min(silent_s, one.still_s) >= SILENT_S_MAX || one.still_s >= one.still_s_max) one.limit.abort();
  }
  if (silent_s >= STALE_S) setStale(HEALTH, NO_REPLY);
  if (!isProbing && (isDown || silent_s >= PROBE_S)) void probe();
  timer = isDown || waiting.size ? setTimeout(tick, 1000) : 0;
}

async function probe() {
  const ask = async (/** @type {RequestCredentials} */ credentials) => {
    const { ok, headers } = await fetch(HEALTH, { credentials, cache: "no-store", signal: AbortSignal.timeout(PROBE_MS_MAX) });
    // A node at its limit of connections answers 503 itself.
    if (!ok && headers.get("Server") !== "dynafs") throw new Error("A proxy has answered");
  };
  isProbing = true;
  // Without credentials, a probe has connections of its own and does not queue behind slow requests. A proxy may need them, though.
  const isAlive = await Promise.any([ask("omit"), ask("same-origin")]).then(() => true, () => false);
  isProbing = false;
  if (!isAlive) return;
  silent_s = 0;
  setStale(HEALTH, "");
  if (hasFailed) liveness.dispatchEvent(new Event("back"));
  hasFailed = false;
}
