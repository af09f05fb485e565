/**
 * Every operation on many objects runs here: with progress, guarded against conflicting actions, and able to go on later.
 *
 * No list of finished objects is kept. A kind finds what is left by asking the node, and continuing runs the same order again.
 * So it makes no difference whether a run was stopped, has failed, or has ended with its tab.
 */

import { ApiError } from "../api.js";
import { h } from "../element.js";
import { counted } from "../format.js";
import { askBeforeLeaving } from "../leaving.js";
import { ask, note, noteFailure } from "../notes.js";
import { lookUp } from "../progress.js";
import { newRequestKey } from "../retries.js";
import { begin, end, isRunning, orders, refuseConflicts } from "./journal.js";
import { Run } from "./run.js";
import { Tally } from "./tally.js";

/**
 * @typedef {object} Work
 * @property {(run: Run) => Promise<unknown>} perform
 * @property {(run: Run) => unknown} [conclude] shows the result if nothing is left, in place of `showOutcomes`
 * @property {(run: Run) => unknown} [ondeclined] called if something is left, and is not continued at once
 */
/**
 * @template T
 * @typedef {object} Kind
 * @property {string} done like "moved"
 * @property {(job: T, isContinued: boolean) => Work | Promise<Work | null>} prepare may ask questions; null if they are not answered
 * @property {(job: T, signal: AbortSignal) => AsyncIterable<{path: string, reason?: string}[]>} left yields what is still to do
 * @property {(job: T) => HTMLElement[]} [undoing] the way back from an unfinished one
 */

/** What is left is counted up to this. */
const COUNTED_MAX = 10_000;

/** @type {Map<string, Kind<any>>} */
const kinds = new Map();
/** The latest run of each order in this tab, until it is finished. @type {Map<string, Run>} */
const runs = new Map();
/** The titles of those that have not begun yet, so that a double click starts only one. @type {Set<string>} */
const preparing = new Set();

askBeforeLeaving(() => [...runs.values()].filter((run) => !run.problem).map((run) => run.title));

/** @template T @param {string} name @param {Kind<T>} kind @returns {(order: Pick<Order<T>, "title" | "names" | "holdsNames" | "job">) => Promise<void>} starts one */
export function operation(name, kind) {
  kinds.set(name, kind);
  return (order) => operate({ ...order, id: newRequestKey(), kind: name, keyId: "" }, false);
}

const kindOf = (/** @type {Order} */ order) => /** @type {Kind<any>} */ (kinds.get(order.kind));

/** @param {Order} order @param {boolean} isContinued */
async function operate(order, isContinued) {
  const kind = kindOf(order);
  if (preparing.has(order.title)) return;
  refuseConflicts(order.names, order);
  preparing.add(order.title);
  const work = await Promise.resolve(kind.prepare(order.job, isContinued)).finally(() => preparing.delete(order.title));
  if (!work) return;
  // Another tab may have begun something during a question.
  refuseConflicts(order.names, order);
  const run = new Run(order.title);
  runs.set(order.id, run);
  begin(order);
  const shown = run.show();
  try {
    await work.perform(run);
    if (run.tally.count("failed")) run.problem = `${counted(run.tally.count("failed"), "object")} could not be ${kind.done}.`;
  } catch (error) {
    run.problem = run.signal.aborted ? "It was stopped." : error instanceof Error ? error.message : String(error);
    if (!run.signal.aborted && !(error instanceof ApiError)) reportError(error);
  }
  const isWatched = run.bar.isConnected;
  if (!run.problem) runs.delete(order.id);
  end(order, !run.problem);
  run.hide();
  if (isWatched) await shown;
  if (!run.problem) await (work.conclude ? work.conclude(run) : showOutcomes(run, kind.done));
  else if (!(isWatched && (await showLeft(order)))) work.ondeclined?.(run);
}

/** @param {Run} run @param {string} done */
export async function showOutcomes({ tally }, done) {
  if (tally.count("done") === tally.total) note(`${counted(tally.total, "object")} ${done}`);
  else await ask({ title: `Not all objects were ${done}`, content: [tally.show({ done, skipped: "left alone" })], submit: "Close", isResult: true, read: () => true });
}

/** Show what is left of an order, and offer to continue it. @param {Order} order @returns {Promise<boolean>} whether that was wanted */
async function showLeft(order) {
  const kind = kindOf(order);
  const run = runs.get(order.id);
  const left = await lookUp("Looking for what is left", ({ signal }) => listLeft(order, run, signal));
  const content = [
    h("p", { class: "bad" }, run?.problem ?? "It was interrupted."),
    h("div", { class: "tally" }, run?.tally.show({ done: kind.done, skipped: "left alone" }), left),
    ...(kind.undoing?.(order.job) ?? []),
  ];
  const isWanted = await ask({ title: `Not finished: ${order.title}`, content, submit: "Continue", read: () => true });
  if (isWanted) await operate(order, true);
  return Boolean(isWanted);
}

/** The objects that have failed come first, with their reasons. @param {Order} order @param {Run | undefined} run @param {AbortSignal} signal */
async function listLeft(order, run, signal) {
  const failures = new Map(run?.tally.outcomes.failed?.named);
  const found = [];
  try {
    for await (const page of kindOf(order).left(order.job, signal)) {
      signal.throwIfAborted();
      for (const { path, reason } of page) found.push({ path, reason: failures.get(path) ?? reason });
      if (found.length >= COUNTED_MAX) break;
    }
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return h("div", {}, run?.tally.show({ failed: "failed" }), h("p", {}, `What is left cannot be listed now. ${error.message}`));
  }
  const left = new Tally();
  for (const { path, reason } of found.sort((a, b) => Number(failures.has(b.path)) - Number(failures.has(a.path)))) left.add("left", path, reason);
  return left.total ? left.show({ left: left.total < COUNTED_MAX ? "left" : "or more left" }) : h("p", {}, "No objects are left.");
}

/** @returns {HTMLElement[]} a line for each operation that is not finished, for the bottom of every view */
export function operationLines() {
  return orders().map((order) => {
    const run = runs.get(order.id);
    /** @param {string} state @param {Child[]} rest */
    const line = (state, ...rest) => h("div", { class: "summary operation", "data-key": order.id }, h("span", {}, `${order.title} · ${state}`), rest);
    if (run && !run.problem) {
      const bar = !run.bar.hidden && h("progress", { value: String(run.bar.value), "aria-label": order.title });
      return line(run.status.textContent ?? "", h("button", { onclick: () => run.show() }, "Show"), bar);
    }
    if (isRunning(order)) return line("in another tab");
    const show = h("button", { onclick: () => showLeft(order).catch(noteFailure) }, "Show what is left");
    return line("not finished", show, h("button", { onclick: () => end(order, true), title: "Leave the rest as it is" }, "Dismiss"));
  });
}
