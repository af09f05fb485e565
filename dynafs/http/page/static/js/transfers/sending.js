/**
 * Sending one file: a small one by one PUT, a large one in parts. A part that does not arrive is sent again, so an upload
 * survives the restart of a node; fetch() does not report how much of a body was sent, XMLHttpRequest does.
 */

import { call, consoleHeader, errorOf, fileUrl, hasStatus, noReply, rooted } from "../api.js";
import { fileAt } from "../files/places.js";
import { OVER_SIBLINGS, onlyOver } from "../files/unchanged.js";
import { LIMITS, watchRequest } from "../liveness.js";
import { newRequestKey, withRetries } from "../retries.js";
import { forget, recall, remember } from "./unfinished.js";

/** Larger files are sent in parts of this size, rounded to what the bucket takes. */
const PART_SIZE_BYTES = 16 * 1024 * 1024;
const PARTS_MAX = 10_000;

/** @typedef {{bucket: string, path: string, file: File, isNew: boolean, etag?: string, isForced: boolean, signal: AbortSignal, onprogress: (bytes: number) => void}} Sending isNew: whether it must not replace another one, except that with the `etag`. isForced: whether it replaces any other one */

/** @param {File} file @returns {boolean} whether its upload goes on after the page was closed */
const isResumable = (file) => file.size > PART_SIZE_BYTES;

/** @param {File} file @returns {string} the browser's guess, with UTF-8 for text that declares no encoding itself */
const typeOf = ({ type }) => (/^text\/(?!html|xml)/.test(type) ? `${type}; charset=utf-8` : type);

/** Send a file; resolve when it is stored. Throws ApiError, or AbortError when it is cancelled. @param {Sending} sending */
export async function sendFile(sending) {
  const { bucket, path, file } = sending;
  if (isResumable(file)) return sendInParts(sending);
  const headers = await conditions(sending);
  await withRetries(() => put(fileUrl(bucket, path), file.slice(0, file.size, typeOf(file)), sending.signal, sending.onprogress, headers), sending.signal);
}

/** @param {Sending} sending @returns {Promise<Record<string, string>>} with the key, a second attempt does not find the file of the first */
async function conditions({ bucket, path, isNew, etag, isForced, signal }) {
  if (isNew) return { ...onlyOver(etag), "Idempotency-Key": newRequestKey() };
  if (isForced) return OVER_SIBLINGS;
  // An available bucket has no conditions. If it keeps siblings, it also keeps a version that nobody was asked about.
  return etag !== undefined && (await withRetries(() => fileAt(bucket, path), signal))?.etag === etag ? OVER_SIBLINGS : {};
}

/** @param {Sending} sending */
async function sendInParts(sending) {
  const { bucket, path, file, signal, onprogress } = sending;
  const upload = await beginOrResume(sending);
  const unit = upload.part_unit_bytes;
  const partSize = Math.ceil(Math.max(PART_SIZE_BYTES, file.size / PARTS_MAX) / unit) * unit;
  const etags = new Map(upload.parts.map((/** @type {{number: number, etag: string}} */ one) => [one.number, one.etag]));
  const sent = recall(bucket, path, file)?.parts ?? {};
  const checksums = new Map();
  for (let start = 0, number = 1; start < file.size; start += partSize, number += 1) {
    const part = file.slice(start, start + partSize);
    const checksum = await checksumOf(part);
    signal.throwIfAborted();
    checksums.set(part, checksum);
    if (sent[etags.get(number)] !== checksum) {
      const address = `/v1/uploads/${upload.id}/parts/${number}`;
      const response = await withRetries(() => put(address, part, signal, (bytes) => onprogress(start + bytes)), signal);
      sent[JSON.parse(response).etag] = checksum;
      remember(upload.id, sending, sent);
    }
    onprogress(start + part.size);
  }
  // The browser notices a change only by the file's time, which a writer can restore.
  for (const [part, checksum] of checksums) {
    signal.throwIfAborted();
    if ((await checksumOf(part)) !== checksum) throw fileChanged();
  }
  const headers = await conditions(sending);
  await withRetries(() => call("POST", `/v1/uploads/${upload.id}/complete`, { headers, signal }), signal);
  forget(bucket, path, file);
}

const fileChanged = () => new Error("The file has changed or cannot be read. Choose it again.");

/** @param {Blob} part @returns {Promise<string>} 64 bits; the browser has SHA-256 only with HTTPS */
async function checksumOf(part) {
  const padded = new Blob([part, new Int8Array(4 - (part.size % 4))]);
  const bytes = await padded.arrayBuffer().catch(() => Promise.reject(fileChanged()));
  const words = new Int32Array(bytes);
  let low = 1;
  let high = 1;
  for (let index = 0; index < words.length; index += 1) {
    low = Math.imul(low ^ words[index], 0x9e3779b1);
    low ^= low >>> 15;
    high = Math.imul(high + words[index], 0x85ebca77);
    high ^= high >>> 13;
  }
  return `${low} ${high}`;
}

/** @param {Sending} sending */
async function beginOrResume(sending) {
  const { bucket, path, file, signal } = sending;
  const known = recall(bucket, path, file)?.upload;
  if (known) {
    try {
      const upload = await withRetries(() => call("GET", `/v1/uploads/${known}`, { signal }), signal);
      if (!upload.file && !upload.lacks_encryption) return upload;
      if (!upload.file) await discard(bucket, path, file);
    } catch (error) {
      // It has expired, or the key may not list its parts; another one begins.
      if (!hasStatus(error, 403, 404)) throw error;
    }
  }
  const json = { bucket, path, content_type: typeOf(file) || undefined };
  const upload = await withRetries(() => call("POST", "/v1/uploads", { json, signal }), signal);
  remember(upload.id, sending);
  return upload;
}

/** Stop an upload in parts, and delete what was sent. @param {string} bucket @param {string} path @param {File} file */
export async function discard(bucket, path, file) {
  const known = recall(bucket, path, file)?.upload;
  forget(bucket, path, file);
  try {
    if (known) await call("DELETE", `/v1/uploads/${known}`);
  } catch (error) {
    // Many policies allow uploading but not aborting. The parts then expire.
    if (!hasStatus(error, 403)) throw error;
  }
}

/**
 * Store a body. The browser sends the type of a file if it knows one; else the node goes by the name.
 *
 * @param {string} address @param {Blob} body @param {AbortSignal} signal @param {(bytes: number) => void} onprogress
 * @param {Record<string, string>} [headers] @returns {Promise<string>} the body of the response
 */
function put(address, body, signal, onprogress, headers = {}) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    const watch = watchRequest(LIMITS.write, signal);
    watch.signal.onabort = () => request.abort();
    request.open("PUT", rooted(address));
    for (const [name, value] of Object.entries({ ...consoleHeader(), ...headers })) request.setRequestHeader(name, value);
    request.upload.onprogress = (event) => onprogress(event.loaded);
    request.upload.addEventListener("progress", watch.moved);
    request.onloadend = () => {
      watch.end();
      if (request.status === 201) resolve(request.responseText);
      else if (signal.aborted) reject(signal.reason);
      // The browser reports a file that has changed like a node that is down.
      else checksumOf(body.slice(0, 1)).then(() => reject(failure(request)), reject);
    };
    request.send(body);
  });
}

/** @param {XMLHttpRequest} request @returns {import("../api.js").ApiError} */
function failure(request) {
  if (!request.status) return noReply("PUT");
  return errorOf(request.status, request.responseText);
}
