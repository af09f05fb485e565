/** The stream of a trace. EventSource would hide why a node refuses it. */

import { ApiError, send, sentence } from "../api.js";

const RECONNECT_MS = 2000;
const PASSING = [0, 429, 502, 503, 504];

/** @typedef {{requests?: import("./requests.js").Traced[], missed?: number, nodes?: Record<string, string>, top?: import("./top.js").Top}} Update */

/**
 * Pass on updates until the signal, or until a refusal that will last.
 *
 * @param {Record<string, string | number>} query @param {(update: Update) => void} onUpdate
 * @param {(message: string, isFinal: boolean) => void} onBreak @param {AbortSignal} signal
 */
export async function followTrace(query, onUpdate, onBreak, signal) {
  while (!signal.aborted) {
    try {
      for await (const event of events(await send("GET", "/v1/trace", { query, signal }))) onUpdate(parsed(event));
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ApiError)) throw error;
      const isFinal = !PASSING.includes(error.status);
      onBreak(error.status ? error.message : "The connection is lost.", isFinal);
      if (isFinal) return;
    }
    await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
  }
}

/** Yield the events that are not pings. Throws ApiError at the end. @param {Response} response */
async function* events(response) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const piece = await reader?.read().catch(() => null);
    if (!piece || piece.done) throw new ApiError("", 0, "unreachable");
    const found = (rest + piece.value).split("\n\n");
    rest = found.pop() ?? "";
    yield* found.filter((one) => !one.startsWith(":"));
  }
}

/** Throws ApiError for the event that ends a stream. @param {string} event @returns {Update} */
function parsed(event) {
  const { status, data } = Object.fromEntries(event.split("\n").map((line) => line.split(/: (.*)/s)));
  const body = JSON.parse(data);
  if (status) throw new ApiError(sentence(body.error.message), Number(status), body.error.code);
  return body;
}
