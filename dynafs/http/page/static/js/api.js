/**
 * Calls of the public HTTP API, which anything else can make, too; /openapi.json describes it.
 */

import { LIMITS, noteNoReply, watchRequest } from "./liveness.js";

/** The path below which a proxy serves the node, such as "/minio", or "". Otherwise the console uses the node's own paths. */
export const ROOT = new URL("../../../..", import.meta.url).pathname.slice(0, -1);

/** @param {string} address a path of the node, or a whole URL @returns {string} what the browser has to ask for */
export const rooted = (address) => (address.startsWith("/") ? ROOT + address : address);

/** @param {{pathname: string}} place a link or the location @returns {string} its path on the node, or "" if it leads elsewhere */
export const pathOnNode = ({ pathname }) => (pathname.startsWith(`${ROOT}/`) ? pathname.slice(ROOT.length) : "");

/** A request that failed, in words for people. */
export class ApiError extends Error {
  /**
   * @param {string} message
   * @param {number} status 0 when no response came
   * @param {string} code stable, as in the JSON of errors
   * @param {Record<string, any>} evidence
   * @param {string} requestId
   */
  constructor(message, status, code, evidence = {}, requestId = "") {
    super(message);
    this.status = status;
    this.code = code;
    this.evidence = evidence;
    this.requestId = requestId;
  }
}

const MAY_BE_DONE = "The change may have been made all the same; check before you repeat it.";

/** @param {string} method @returns {ApiError} for a request whose response did not come, or not all of it */
export function noReply(method) {
  return new ApiError(`This node does not reply.${isRead(method) ? "" : ` ${MAY_BE_DONE}`}`, 0, "unreachable");
}

const isRead = (/** @type {string} */ method) => method === "GET" || method === "HEAD";

/** @type {() => void} */
let onUnauthorized = () => {};

/** @param {() => void} action what happens when the node asks for a key */
export function whenUnauthorized(action) {
  onUnauthorized = action;
}

/** Put off what `whenUnauthorized` does while the page shows something that would be lost. @param {() => Promise<unknown>} work */
export async function withoutLogin(work) {
  const action = onUnauthorized;
  let isAsked = false;
  onUnauthorized = () => (isAsked = true);
  await work().finally(() => (onUnauthorized = action));
  if (isAsked) action();
}

/**
 * @typedef {object} CallOptions
 * @property {Record<string, string | number | boolean | null | undefined>} [query] null and undefined leave a field out
 * @property {any} [json] sent as a JSON body
 * @property {BodyInit} [body]
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {(text: string) => void} [ontext] takes the body of a stream piece by piece; the node has to send pings
 */

/**
 * Send a request and return its response, once all of it is here. Throws ApiError unless the status is 2xx or 3xx, and at the
 * time limits of `liveness.js`.
 *
 * @param {string} method
 * @param {string} path percent-encoded
 * @param {CallOptions} [options]
 * @returns {Promise<Response>}
 */
export async function send(method, path, options = {}) {
  const { json, headers = {}, signal, ontext } = options;
  const body = json === undefined ? options.body : JSON.stringify(json);
  // The id of a key can have slashes. With this header, a node refuses the request if a proxy has decoded them.
  const [bare] = path.split("?");
  /** @type {Record<string, string>} */
  const exact = bare.includes("%2F") ? { "X-Dynafs-Path": bare } : {};
  const watch = watchRequest(ontext ? LIMITS.stream : isRead(method) ? LIMITS.read : LIMITS.write, signal);
  let response;
  try {
    const begun = await fetch(rooted(url(path, options.query)), { method, body, signal: watch.signal, headers: { ...consoleHeader(), ...FORMAT, ...exact, ...headers } });
    response = await received(begun, watch.moved, ontext);
  } catch (error) {
    signal?.throwIfAborted();
    if (!(watch.signal.aborted || error instanceof TypeError)) throw error;
    // A proxy may let everything through but streams.
    if (!ontext) noteNoReply();
    throw noReply(method);
  } finally {
    watch.end();
  }
  if (response.ok || response.status === 300 || response.status === 304) return response;
  const error = errorOf(response.status, await response.text(), response.headers.get("X-Request-Id") ?? "");
  error.message = sentence(error.message, Object.values(error.evidence).flat());
  if (!isRead(method) && [502, 504].includes(response.status) && error.code === "internal_error") error.message += ` ${MAY_BE_DONE}`;
  if (response.status === 401) onUnauthorized();
  throw error;
}

/** Read a body to its end. @param {Response} response @param {() => void} moved @param {CallOptions["ontext"]} ontext */
async function received(response, moved, ontext) {
  moved();
  if (!response.body || [204, 304].includes(response.status)) return response;
  const transform = (/** @type {Uint8Array} */ piece, /** @type {TransformStreamDefaultController} */ next) => {
    moved();
    next.enqueue(piece);
  };
  const body = response.body.pipeThrough(new TransformStream({ transform }));
  if (!ontext || !response.ok) return new Response(await new Response(body).blob(), response);
  await body.pipeThrough(new TextDecoderStream()).pipeTo(new WritableStream({ write: ontext }));
  return response;
}

const CONSOLE = "X-Dynafs-Console";
const MARK = `dynafs-mark${ROOT}`;
/** A proxy that takes a path off hides it from the node, and often the host too. @type {Record<string, string>} */
const PUBLIC_ADDRESS = ROOT ? { "X-Dynafs-Root": ROOT, "X-Forwarded-Host": location.host } : {};

/**
 * No page of another site can send this header. Its value names the key that was logged in with here, so that the node
 * ignores a cookie which a page on another port has planted: such a page shares cookies with the console, but no storage.
 */
export function consoleHeader() {
  return { [CONSOLE]: localStorage.getItem(MARK) ?? "mark=", ...PUBLIC_ADDRESS };
}

/** @returns {boolean} whether someone has logged in here, and not out */
export const hadSession = () => localStorage.getItem(MARK) !== null;

/** Post a login, and accept its cookie from now on. @param {string} path @param {any} json @returns {Promise<Response>} */
export async function beginSession(path, json) {
  const response = await send("POST", path, { json });
  localStorage.setItem(MARK, response.headers.get(CONSOLE) ?? "1");
  return response;
}

export async function endSession() {
  await send("DELETE", "/v1/session").finally(() => localStorage.removeItem(MARK));
}

/** Without it, a node of the previous release hides the lifecycle rules that filter by tag or size. */
const FORMAT = { "X-Dynafs-Format": "2" };

/**
 * Send a request and return the JSON of its response. Throws like `send`.
 *
 * @param {string} method
 * @param {string} path
 * @param {CallOptions} [options]
 * @returns {Promise<any>}
 */
export async function call(method, path, options) {
  const response = await send(method, path, options);
  return response.status === 204 ? null : response.json();
}

/**
 * Read a setting, and the headers that make a change fail with 412 if someone else was first.
 *
 * @param {string} path @returns {Promise<{value: any, headers: Record<string, string>, rules: string}>}
 */
export async function readForEditing(path) {
  const response = await send("GET", path);
  // Proxies that compress a response mark its ETag as weak.
  const etag = response.headers.get("ETag")?.replace(/^W\//, "");
  return { value: await response.json(), headers: etag ? { "If-Match": etag } : {}, rules: response.headers.get("X-Dynafs-Policy-Rules") ?? "" };
}

/** @param {string} what */
export function changedMeanwhile(what) {
  return new ApiError(`Not saved: someone else has changed ${what}. Open it again to see how.`, 412, "precondition_failed");
}

/**
 * Save a form, unless what it replaces is no longer as the form has shown it. Changes of other fields do not matter.
 *
 * @param {string} path where the setting is read @param {string} what its name in the error
 * @param {(current: any) => boolean | Promise<boolean>} isAsShown
 * @param {(headers: Record<string, string>) => Promise<any>} save
 */
export async function saveIfUnchanged(path, what, isAsShown, save) {
  for (let attempt = 0; attempt < 3; attempt++) {
    const { value, headers } = await readForEditing(path);
    if (!(await isAsShown(value))) break;
    try {
      return await save(headers);
    } catch (error) {
      if (!hasStatus(error, 412)) throw error;
    }
  }
  throw changedMeanwhile(what);
}

/** @param {unknown} error @param {...number} statuses @returns {boolean} */
export function hasStatus(error, ...statuses) {
  return error instanceof ApiError && statuses.includes(error.status);
}

/** @param {string} path @param {CallOptions["query"]} [query] @returns {string} */
export function url(path, query = {}) {
  const fields = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value !== null && value !== undefined) fields.set(name, String(value));
  }
  const text = fields.toString();
  return text ? `${path}?${text}` : path;
}

/** @param {number} status @param {string} body */
export function errorOf(status, body, requestId = "") {
  let error = { code: "internal_error", message: `The node replied with status ${status}.` };
  try {
    error = JSON.parse(body).error ?? error;
  } catch {
    // A proxy in between may reply with a page of its own; the status is all there is to show.
  }
  const { code, message, ...evidence } = error;
  return new ApiError(message, status, code, evidence, requestId);
}

/** The nodes and machines that the page has heard of. @type {Set<string>} */
export const nodeNames = new Set();

/** @param {string} text @param {unknown[]} [names] more of them @returns {string} a name at its beginning stays as it is */
export function sentence(text, names = []) {
  const [word] = text.split(/[\s,:']/, 1);
  const isName = /[\d_./]/.test(word) || nodeNames.has(word) || names.includes(word);
  const first = isName ? text : text.charAt(0).toUpperCase() + text.slice(1);
  return /[.!?]$/.test(first) ? first : `${first}.`;
}

/** @param {string} bucket @param {string} [path] @returns {string} the address of a file; "/" stays as it is */
export function fileUrl(bucket, path = "") {
  return `/v1/files/${encodeURIComponent(bucket)}/${encodePath(path)}`;
}

/**
 * Browsers resolve the segments "." and "..", and proxies merge slashes too, even percent-encoded ones. The request would then
 * be for another object, or for something else. The byte FF before such a segment prevents that, and nodes take it off.
 *
 * @param {string} path @returns {string}
 */
export function encodePath(path) {
  const isFragile = (/** @type {string} */ one, /** @type {boolean} */ isLast) => one === "." || one === ".." || (one === "" && !isLast);
  return path.split("/").map((one, index, all) => (isFragile(one, index === all.length - 1) ? `%FF${one}` : encodeURIComponent(one))).join("/");
}
