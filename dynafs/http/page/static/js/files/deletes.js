/** Deleting many files with few requests. */

import { ApiError, call, sentence } from "../api.js";
import { isTemporary, withRetries } from "../retries.js";

/** Of one request: its files, and the bytes of their entries, somewhat below the route's 1 MiB. */
const FILES_MAX = 1000;
const SIZE_BYTES_MAX = 1_000_000;

/** @typedef {{path: string, status: number, error: {code: string, message: string, retryable: boolean} | null, evidence: Record<string, any>}} Result */

/** Delete files; missing ones count as deleted. Throws the first failure after the others were tried. @param {string} bucket @param {string[]} paths */
export async function deleteFiles(bucket, paths) {
  /** @type {ApiError[]} */
  const failures = [];
  for (let left of inRequests(paths)) {
    // Under a rate limit each request deletes only some, so the retries start over while there is progress.
    while (left.length) left = await withRetries(() => deleteSome(bucket, left, failures));
  }
  if (failures.length) throw failures[0];
}

/**
 * Send one request. Throws if it has settled no file.
 *
 * @param {string} bucket @param {string[]} paths @param {ApiError[]} failures gets the lasting ones
 * @returns {Promise<string[]>} the paths to send again
 */
async function deleteSome(bucket, paths, failures) {
  const json = { files: paths.map((path) => ({ path })) };
  /** @type {Result[]} */
  const results = (await call("POST", `/v1/deletes/${encodeURIComponent(bucket)}`, { json })).files;
  const again = [];
  for (const { path, status, error, evidence } of results) {
    if (!error || status === 404) continue;
    const failure = new ApiError(sentence(error.message), status, error.code, { ...evidence, retryable: error.retryable });
    if (!isTemporary(failure)) failures.push(failure);
    else if (again.push(path) === paths.length) throw failure;
  }
  return again;
}

/** @param {string[]} paths @returns {Generator<string[]>} */
function* inRequests(paths) {
  const encoder = new TextEncoder();
  let start = 0;
  let size_bytes = 0;
  for (const [index, path] of paths.entries()) {
    const entry_bytes = encoder.encode(JSON.stringify({ path })).length + ",".length;
    if (index - start === FILES_MAX || size_bytes + entry_bytes > SIZE_BYTES_MAX) {
      yield paths.slice(start, index);
      [start, size_bytes] = [index, 0];
    }
    size_bytes += entry_bytes;
  }
  yield paths.slice(start);
}
