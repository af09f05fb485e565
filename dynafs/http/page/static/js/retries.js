/** Requests that may be sent twice, and are while nodes restart. */

import { ApiError } from "./api.js";

const RETRY_MS = [500, 1000, 2000, 4000, 8000, 8000, 8000, 8000, 8000, 8000];

/**
 * Try again, with growing pauses, while a node does not reply or asks for patience.
 *
 * @template T @param {() => Promise<T>} action @param {AbortSignal} [signal] ends the attempts @returns {Promise<T>}
 */
export async function withRetries(action, signal) {
  for (const pause_ms of RETRY_MS) {
    try {
      return await action();
    } catch (error) {
      if (!(error instanceof ApiError && isTemporary(error))) throw error;
      await new Promise((resolve) => setTimeout(resolve, Math.max(pause_ms, 1000 * (error.evidence.retry_after_s ?? 0))));
    }
    signal?.throwIfAborted();
  }
  return action();
}

/** @param {ApiError} error @returns {boolean} a proxy before the node replies with a 503 of its own */
export const isTemporary = ({ status, evidence }) => !status || status === 503 || evidence.retryable === true;

/** @returns {string} an Idempotency-Key: a write that is sent again with it takes effect once. `randomUUID()` takes HTTPS. */
export const newRequestKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");
