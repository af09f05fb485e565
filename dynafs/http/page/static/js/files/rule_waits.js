/** Lifecycle rules that delete more than before: what is due already, and their wait. */

import { ApiError, call, hasStatus, readForEditing, sentence } from "../api.js";
import { h } from "../element.js";
import { counted, moment } from "../format.js";
import { ask, confirmByTyping, note, noteFailure } from "../notes.js";

/** @typedef {{rule_ids: string[], earlier: object, is_for_suspension: boolean}} Change */
/** @typedef {Change & {until_unix_ms: number | null, is_paused: boolean, latest: Change | null}} Wait */

const pathOf = (/** @type {string} */ bucket) => `/v1/buckets/${encodeURIComponent(bucket)}`;

/** @param {string} bucket @param {object} change @returns {Promise<any>} null if the key may not ask */
export async function preview(bucket, change) {
  try {
    return await call("POST", `${pathOf(bucket)}/lifecycle/preview`, { json: { ...change, always_counts: false } });
  } catch (error) {
    if (hasStatus(error, 403, 404)) return null;
    throw error;
  }
}

/** @param {any} found a preview @returns {string} empty if nothing is due */
export function dueInWords(found) {
  if (!found?.due) return "";
  const { due, wait, summary } = found;
  if (due.is_complete && !(due.objects || due.versions || due.uploads)) return "";
  const start = wait.until_unix_ms ? `The change waits until ${moment(wait.until_unix_ms)}, and can be cancelled until then.` : "Deleting starts at once.";
  return `${sentence(summary)} ${start}`;
}

/** Save a change, after a question if anything is due. @param {string} bucket @param {object} change @param {() => Promise<unknown>} save */
export async function saveReviewed(bucket, change, save) {
  const text = dueInWords(await preview(bucket, change));
  if (text && !(await ask({ title: "These rules delete stored data", content: [h("p", {}, text)], submit: "Save anyway", isDanger: true, read: () => true }))) {
    throw new ApiError("Not confirmed.", 0, "not_confirmed");
  }
  return save();
}

/** @param {string} bucket @param {AbortSignal} signal @returns {Promise<Wait | null>} null if the node does not tell */
export function readWait(bucket, signal) {
  return call("GET", `${pathOf(bucket)}/lifecycle/wait`, { signal }).catch(() => null);
}

/** @param {string} bucket @param {Wait} wait @param {(() => unknown) | null} onChange null if the key may change nothing @returns {HTMLElement[]} */
export function waitNotice(bucket, wait, onChange) {
  const paused = wait.is_paused ? [h("p", { class: "attention" }, "The job lifecycle is paused, so no rule deletes anything.")] : [];
  if (!wait.until_unix_ms) return paused;
  const text = h("p", { class: "attention" }, `Waiting until ${moment(wait.until_unix_ms)} before deleting more: ${wait.rule_ids.join(", ")}`);
  if (!onChange) return [...paused, text];
  /** @param {string} label @param {(bucket: string) => Promise<void>} act */
  const button = (label, act) => h("button", { onclick: () => act(bucket).catch(noteFailure).then(onChange) }, label);
  const { rule_ids } = wait.latest ?? wait;
  const label = rule_ids.length < wait.rule_ids.length ? `Cancel change to ${rule_ids.length === 1 ? rule_ids[0] : counted(rule_ids.length, "rule")}` : "Cancel change";
  return [...paused, text, h("div", { class: "inline" }, button(label, () => cancel(bucket, wait)), button("Start now…", start))];
}

/** Cancel the latest change. Earlier ones keep waiting. @param {string} bucket @param {Wait} shown */
async function cancel(bucket, shown) {
  const path = pathOf(bucket);
  const { headers } = await readForEditing(`${path}/lifecycle`);
  /** @type {Wait} */
  const wait = await call("GET", `${path}/lifecycle/wait`);
  if (!wait.until_unix_ms) throw new ApiError("Nothing is cancelled: no rule waits any more.", 0, "not_waiting");
  const latest = wait.latest ?? wait;
  const changeOf = (/** @type {Change} */ one) => JSON.stringify([one.rule_ids, one.earlier, one.is_for_suspension]);
  if (changeOf(latest) !== changeOf(shown.latest ?? shown)) throw new ApiError("Nothing is cancelled: the rules have changed meanwhile.", 0, "rules_changed");
  if (latest.is_for_suspension) await call("PUT", `${path}/versioning`, { json: { status: "enabled" } });
  else await saveReviewed(bucket, latest.earlier, () => call("PUT", `${path}/lifecycle`, { json: latest.earlier, headers }));
  note("Change cancelled");
}

/** @param {string} bucket */
async function start(bucket) {
  const path = `${pathOf(bucket)}/lifecycle`;
  const { summary, lifecycle } = await call("POST", `${path}/preview`, { json: {} });
  const act = () => call("POST", `${path}/start`, { json: lifecycle });
  if (await confirmByTyping({ title: "Start the rules now", text: sentence(summary), name: bucket, submit: "Delete now", act })) note("Rules started");
}
