/** Changes by which an operator may lose her own permission operate. The node knows whether she would. */

import { ApiError, call, rooted } from "../api.js";
import { confirmByTyping } from "../notes.js";

export const WAY_BACK = "Only another key with the permission operate, or the dynafs command on a node's machine, can let you in again.";

/**
 * Like `call`, for a change of a key, a group or a named policy. It asks first if the change locks this login out.
 *
 * @param {string} method @param {string} path @param {import("../api.js").CallOptions} [options] @returns {Promise<any>}
 */
export async function changeAccess(method, path, options = {}) {
  try {
    return await call(method, path, { ...options, headers: { ...options.headers, "X-Dynafs-Keep-Operate": "true" } });
  } catch (error) {
    if (!(error instanceof ApiError && error.code === "locks_out")) throw error;
  }
  let result;
  const text = `This change takes the permission operate from your own login, so you cannot undo it. ${WAY_BACK}`;
  const act = async () => (result = await call(method, path, options));
  if (!(await confirmByTyping({ title: "Lock yourself out?", text, name: "operate", submit: "Give it up", act }))) {
    throw new ApiError("Not changed: you keep the permission operate.", 0, "not_confirmed");
  }
  // The navigation and the buttons are still those of an operator.
  location.assign(rooted("/ui/files/"));
  return result;
}
