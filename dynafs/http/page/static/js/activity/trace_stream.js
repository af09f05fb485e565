/** The stream of a trace. */

import { ApiError, sentence } from "../api.js";
import { keepStream } from "../streams.js";

const PASSING = [0, 429, 502, 503, 504];

/** @typedef {{requests?: import("./requests.js").Traced[], missed?: number, nodes?: Record<string, string>, top?: import("./top.js").Top}} Update */

/**
 * Pass on updates until the signal, or until a refusal that will last.
 *
 * @param {Record<string, string | number>} query @param {(update: Update) => void} onUpdate
 * @param {(message: string, isFinal: boolean) => void} onBreak @param {AbortSignal} signal
 */
export async function followTrace(query, onUpdate, onBreak, signal) {
  const refused = new AbortController();
  const onEvent = (/** @type {Record<string, string>} */ { status, data }) => {
    const body = data && JSON.parse(data);
    if (status) throw new ApiError(sentence(body.error.message), Number(status), body.error.code);
    if (body) onUpdate(body);
  };
  const onError = (/** @type {ApiError} */ { status, code, message }) => {
    if (!PASSING.includes(status)) refused.abort();
    onBreak(code === "unreachable" ? "The connection is lost." : message, refused.signal.aborted);
  };
  await keepStream("/v1/trace", query, onEvent, onError, AbortSignal.any([signal, refused.signal]));
}
