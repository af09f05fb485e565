/** What the session's key may do. The node evaluates grants and policies; the console only asks. */

import { call } from "../api.js";

/** @typedef {(...actions: string[]) => boolean} May whether all of these actions, such as "s3:GetObject", are allowed */
/**
 * @typedef {object} Access
 * @property {May} may @property {boolean} mayWatch whether the key receives the bucket's change events
 * @property {string[]} listable the topmost folders, [""] for the whole bucket @property {string[]} writable likewise
 */

/** Without an answer everything is offered, and each request reports its own error. @type {Access} */
const UNKNOWN = { may: () => true, mayWatch: true, listable: [""], writable: [""] };

/** @type {Map<string, Access>} */
const latestByBucket = new Map();

/** @param {string} bucket @param {string} path a file, a folder or "" @param {AbortSignal} [signal] @returns {Promise<Access>} */
export async function accessAt(bucket, path, signal) {
  const found = await call("GET", "/v1/session/access", { query: { bucket, path }, signal }).catch(() => null);
  if (!found) return UNKNOWN;
  /** @type {Access} */
  const access = { may: (...actions) => actions.every((one) => found.actions.includes(one)), mayWatch: found.may_watch, listable: found.folders, writable: found.writable_folders };
  latestByBucket.set(bucket, access);
  return access;
}

/** @param {string} bucket that is open @param {string} action on the bucket itself, so that any path gives the same answer */
export function mayInBucket(bucket, action) {
  return (latestByBucket.get(bucket) ?? UNKNOWN).may(action);
}
