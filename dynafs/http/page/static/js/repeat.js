/** Keeping a view up to date, while its page is in sight. */

import { ApiError } from "./api.js";
import { h } from "./element.js";
import { setStale } from "./liveness.js";
import { noteFailure } from "./notes.js";
import { keepStream } from "./streams.js";

/** How often a view asks by itself: times like "3 min ago" move on without any change. */
const CALM_MS = 60_000;
/** How often it asks while no events come. */
const POLL_MS = 5000;
/** While an update takes longer, the page says that it is stale. */
const UPDATE_MS_MAX = 30_000;

/**
 * Run an action now, and again whenever the node reports a change. While its events do not come, the view says so and asks
 * every few seconds. A page in the background has no stream: browsers open few connections to one host. An action that
 * shows progress returns true, and is then run again soon.
 *
 * @param {() => Promise<boolean | void>} action @param {Record<string, string>} watched query of /v1/events @param {AbortSignal} signal
 */
export function follow(action, watched, signal) {
  let soon = 0;
  const run = oneAtATime(async () => {
    clearTimeout(soon);
    if ((await action()) === true) soon = setTimeout(() => document.hidden || signal.aborted || run(), POLL_MS);
  }, signal);
  const mark = h("span", { class: "soft", role: "status" }, "No live updates: asking every 5 s");
  let inSight = new AbortController();
  let timer = 0;
  const wait = (/** @type {number} */ period_ms) => {
    clearInterval(timer);
    timer = setInterval(run, period_ms);
  };
  const onBreak = (/** @type {ApiError} */ { code }) => {
    // A node ends each stream after a few minutes.
    if (code === "ended" || mark.isConnected) return;
    document.querySelector(".view-head")?.append(mark);
    wait(POLL_MS);
    run();
  };
  const onEvent = (/** @type {Record<string, string>} */ { data }) => {
    if (mark.isConnected) wait(CALM_MS);
    mark.remove();
    if (data) run();
  };
  const begin = () => {
    end();
    if (document.hidden || signal.aborted) return;
    inSight = new AbortController();
    void keepStream("/v1/events", watched, onEvent, onBreak, inSight.signal);
    wait(CALM_MS);
    run();
  };
  const end = () => {
    inSight.abort();
    clearInterval(timer);
    mark.remove();
  };
  document.addEventListener("visibilitychange", begin, { signal });
  signal.addEventListener("abort", end);
  begin();
}

/** Run an action now and every few seconds, for a key that may not receive events. @param {() => Promise<void>} action @param {AbortSignal} signal */
export function pollQuietly(action, signal) {
  const run = oneAtATime(action, signal);
  const timer = setInterval(() => document.hidden || run(), POLL_MS);
  signal.addEventListener("abort", () => clearInterval(timer));
  run();
}

/**
 * Return a function that runs an action, and once more if it is called meanwhile. The page is stale while the action fails or
 * takes long.
 *
 * @param {() => Promise<void>} action @param {AbortSignal} signal @returns {() => void}
 */
function oneAtATime(action, signal) {
  let updated = "";
  const doubt = (/** @type {string} */ why) => setStale(run, `${updated ? `This page is as of ${updated}` : "This page is not loaded yet"}. ${why}`, signal);
  let isRunning = false;
  let isWanted = false;
  const run = async () => {
    isWanted = true;
    if (isRunning) return;
    isRunning = true;
    while (isWanted && !signal.aborted) {
      isWanted = false;
      const late = setTimeout(doubt, UPDATE_MS_MAX, "The node is slow to answer.");
      try {
        await action();
        updated = new Date().toLocaleTimeString();
        setStale(run, "");
      } catch (error) {
        if (error instanceof ApiError && error.status !== 401) doubt(error.message);
        else noteFailure(error);
      } finally {
        clearTimeout(late);
      }
    }
    isRunning = false;
  };
  return () => void run();
}

/**
 * Return a function that loads something again only when what it belongs to has changed.
 *
 * @returns {(version: number | string, load: () => Promise<any>) => Promise<any>}
 */
export function onceFor() {
  /** @type {{version: number | string, value: any} | null} */
  let known = null;
  return async (version, load) => {
    if (known?.version !== version) known = { version, value: await load() };
    return known.value;
  };
}
