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

/** What the node has said at the login. @type {string[] | undefined} */
let ofSession;

/** @param {Session} session */
export function learnActions(session) {
  ofSession = session.actions;
}

/** @param {string} action one that needs no particular bucket; /v1/session names them */
export const mayDo = (action) => ofSession?.includes(action) ?? true;
export const mayInspect = () => mayDo("dynafs:Inspect");
export const mayOperate = () => mayDo("dynafs:Operate");
/** An operator who has come by single sign-on may take permissions away, but give none. */
export const mayManageKeys = () => mayDo("dynafs:ManageKeys");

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
