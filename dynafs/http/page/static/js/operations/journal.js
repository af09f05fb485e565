/**
 * The operations that have begun and are not finished, and the guard against actions that conflict with them.
 *
 * The browser stores them, so they outlive a reload and are known to its other tabs. A tab shows that it still runs one by
 * renewing a time beside it. Web Locks would do that exactly, but browsers withhold them from pages on plain HTTP.
 */

import { ApiError, ROOT } from "../api.js";

/**
 * All that is needed to run an operation, or the rest of it. It is stored as JSON.
 *
 * @template [T=any]
 * @typedef {object} Order
 * @property {string} id @property {string} kind @property {string} keyId the key that has given it
 * @property {string} title like "Moving “a” to b"
 * @property {string[]} names the objects and folders that it works on, as BUCKET/PATH
 * @property {boolean} [holdsNames] whether they stay guarded while it is interrupted
 * @property {T} job what its kind needs to know
 */

const ORDER = `dynafs-operation${ROOT} `;
const ALIVE = `dynafs-running${ROOT} `;
const RENEW_MS = 5000;
/** A tab in the background may run its timers only once a minute. */
const ALIVE_MS = 90_000;

/** Those that this tab runs, or that the browser has no room for. @type {Map<string, Order>} */
const own = new Map();
/** @type {Set<string>} */
const running = new Set();
/** @type {Order[]} */
let stored = [];
let keyId = "";
/** @type {() => string[]} */
let uploadNames = () => [];

/** Reports "change" when the orders or their progress may differ, and "end" when a run of this tab has ended. */
export const journal = new EventTarget();

/** @param {string} key the id of the session's key @param {() => string[]} uploads returns the names that are being uploaded */
export function openJournal(key, uploads) {
  [keyId, uploadNames] = [key, uploads];
  addEventListener("storage", (event) => (event.key?.startsWith(ALIVE) ? journal.dispatchEvent(new Event("change")) : load()));
  addEventListener("pagehide", () => running.forEach((id) => localStorage.removeItem(ALIVE + id)));
  setInterval(renew, RENEW_MS);
  load();
}

function load() {
  stored = Object.keys(localStorage).filter((key) => key.startsWith(ORDER)).map((key) => JSON.parse(localStorage[key]));
  renew();
}

function renew() {
  for (const id of running) store(ALIVE + id, Date.now());
  journal.dispatchEvent(new Event("change"));
}

/** @param {string} key @param {unknown} value @returns {boolean} false if the browser has no room for it */
function store(key, value) {
  try {
    localStorage.setItem(key, JSON.stringify(value));
    return true;
  } catch (error) {
    if (error instanceof DOMException) return false;
    throw error;
  }
}

/** @returns {Order[]} */
export const orders = () => [...own.values(), ...stored.filter((one) => one.keyId === keyId && !own.has(one.id))];

/** In any tab. @param {Order} order */
export const isRunning = ({ id }) => running.has(id) || Date.now() - Number(localStorage.getItem(ALIVE + id)) < ALIVE_MS;

/** @param {Order} order */
export function begin(order) {
  order.keyId = keyId;
  own.set(order.id, order);
  running.add(order.id);
  renew();
  store(ORDER + order.id, order);
}

/** @param {Order} order @param {boolean} isFinished */
export function end({ id }, isFinished) {
  running.delete(id);
  localStorage.removeItem(ALIVE + id);
  if (isFinished) localStorage.removeItem(ORDER + id);
  if (isFinished || localStorage.getItem(ORDER + id)) own.delete(id);
  load();
  journal.dispatchEvent(new Event("end"));
}

/** Throw an ApiError if an operation works on any of these names. @param {string[]} names as BUCKET/PATH @param {Order} [self] the operation that wants them */
export function refuseConflicts(names, self) {
  const refusal = (/** @type {string} */ text) => new ApiError(`Nothing was changed. ${text}`, 0, "conflict");
  for (const order of orders().filter((one) => one.id === self?.id || overlap(names, one.names))) {
    if (isRunning(order)) throw refusal(`${order.title} is still under way here. Wait for it, or stop it.`);
    if (order.holdsNames && order.id !== self?.id) throw refusal(`${order.title} is not finished here. Continue or dismiss it first.`);
  }
  if (self && overlap(names, uploadNames())) throw refusal("Uploads are still under way here. Wait for them, or cancel them.");
}

/** @param {string[]} some @param {string[]} others */
function overlap(some, others) {
  const [first, second] = [new Set(some), new Set(others)];
  return some.some((name) => second.has(name) || isBelow(name, second)) || others.some((name) => isBelow(name, first));
}

/** @param {string} name @param {Set<string>} folders @returns {boolean} whether it lies inside one of them */
export function isBelow(name, folders) {
  return [...name.slice(0, -1).matchAll(/\//g)].some(({ index }) => folders.has(name.slice(0, index + 1)));
}
