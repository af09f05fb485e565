/** Server-sent events. EventSource would hide why a node refuses a stream, and the pings by which a silent one is noticed. */

import { ApiError, send } from "./api.js";
import { newRequestKey } from "./retries.js";

/** After a lost connection, and after a refusal. */
const [RECONNECT_MS, REFUSED_MS] = [2000, 5000];
/** With HTTP/1.1, all tabs together have six connections to a node. Only the tabs that were used last keep a stream. */
const STREAMS_MAX = 3;
const CROWDED = new ApiError("Paused while other tabs use the browser's connections to this node.", 0, "crowded");

/**
 * Keep a stream open until the signal.
 *
 * @param {string} path @param {Record<string, string | number>} query
 * @param {(fields: Record<string, string>) => void} onEvent also gets pings, which have no `data`; may throw ApiError
 * @param {(error: ApiError) => void} onBreak the code is "ended" if the node has closed the stream in order
 * @param {AbortSignal} signal
 */
export async function keepStream(path, query, onEvent, onBreak, signal) {
  if (signal.aborted) return;
  let attempt = new AbortController();
  const isCrowded = shareConnections(() => attempt.abort(CROWDED), signal);
  while (!signal.aborted) {
    attempt = new AbortController();
    try {
      if (isCrowded()) throw CROWDED;
      await send("GET", path, { query, signal: AbortSignal.any([signal, attempt.signal]), ontext: parser(onEvent) });
      throw new ApiError("The connection is lost.", 0, "ended");
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ApiError)) throw error;
      onBreak(error);
      await new Promise((resolve) => setTimeout(resolve, error.status ? REFUSED_MS : RECONNECT_MS));
    }
  }
}

/** @param {(fields: Record<string, string>) => void} onEvent @returns {(text: string) => void} takes the pieces of a stream */
function parser(onEvent) {
  let rest = "";
  return (text) => {
    const events = (rest + text).split("\n\n");
    rest = events.pop() ?? "";
    for (const event of events) onEvent(Object.fromEntries(event.split("\n").map((line) => line.split(/: (.*)/s))));
  };
}

/**
 * Tell the other tabs of this stream until the signal. Web Locks would be simpler, but take HTTPS.
 *
 * @param {() => void} giveWay @param {AbortSignal} signal @returns {() => boolean} whether later streams have all the room
 */
function shareConnections(giveWay, signal) {
  const [page] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType("navigation"));
  if (/^h[23]/.test(page?.nextHopProtocol)) return () => false;
  const tabs = new BroadcastChannel("dynafs-streams");
  const id = newRequestKey();
  const later = new Set();
  const isCrowded = () => later.size >= STREAMS_MAX;
  const claim = () => {
    later.clear();
    tabs.postMessage({ id, isOpen: true });
  };
  const leave = () => tabs.postMessage({ id, isOpen: false });
  tabs.onmessage = ({ data }) => {
    if (data.isOpen) later.add(data.id);
    else later.delete(data.id);
    if (isCrowded()) giveWay();
  };
  for (const type of ["focus", "pageshow"]) addEventListener(type, claim, { signal });
  addEventListener("pagehide", leave, { signal });
  signal.addEventListener("abort", () => {
    leave();
    tabs.close();
  });
  claim();
  return isCrowded;
}
