/** Keeping a view up to date, while its page is in sight. */

import { ApiError, rooted, url } from "./api.js";
import { h } from "./element.js";
import { noteFailure } from "./notes.js";

/** How often a view asks by itself: times like "3 min ago" move on without any change. */
const CALM_MS = 60_000;
/** How often it asks while no events come. */
const POLL_MS = 5000;
/** A stream that ends is opened again by the browser; only a longer break is worth a word. */
const BREAK_MS = 4000;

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
  /** @type {EventSource | null} */
  let source = null;
  let timer = 0;
  const wait = (/** @type {number} */ period_ms) => {
    clearInterval(timer);
    timer = setInterval(run, period_ms);
  };
  const poll = () => {
    if (signal.aborted || source?.readyState === EventSource.OPEN) return;
    if (!mark.isConnected) {
      document.querySelector(".view-head")?.append(mark);
      wait(POLL_MS);
      run();
    }
  };
  const connect = () => {
    source?.close();
    source = new EventSource(rooted(url("/v1/events", watched)));
    source.addEventListener("change", run);
    source.addEventListener("error", () => {
      const isOver = source?.readyState === EventSource.CLOSED;
      setTimeout(poll, isOver ? 0 : BREAK_MS);
      // After an error response the browser does not try again.
      if (isOver) setTimeout(() => source?.readyState === EventSource.CLOSED && connect(), POLL_MS);
    });
    source.addEventListener("open", () => {
      if (!mark.isConnected) return;
      mark.remove();
      wait(CALM_MS);
      run();
    });
  };
  const begin = () => {
    if (document.hidden) {
      end();
      return;
    }
    connect();
    wait(CALM_MS);
    run();
  };
  const end = () => {
    source?.close();
    source = null;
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
 * Return a function that runs an action, and once more if it is called meanwhile.
 *
 * @param {() => Promise<void>} action @param {AbortSignal} signal @returns {() => void}
 */
function oneAtATime(action, signal) {
  let isFirst = true;
  let isRunning = false;
  let isWanted = false;
  const run = async () => {
    isWanted = true;
    if (isRunning) return;
    isRunning = true;
    while (isWanted && !signal.aborted) {
      isWanted = false;
      try {
        await action();
      } catch (error) {
        // A node that does not reply is shown above the page; any other failure is shown once.
        if (isFirst || !(error instanceof ApiError)) noteFailure(error);
      }
      isFirst = false;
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
