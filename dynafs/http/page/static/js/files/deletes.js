/** Deleting many files with few requests. */

import { ApiError, call, sentence } from "../api.js";
import { isTemporary, withRetries } from "../retries.js";

/** Of one request: its files, and the bytes of their entries, somewhat below the route's 1 MiB. */
export const FILES_MAX = 1000;
const SIZE_BYTES_MAX = 1_000_000;

/** @typedef {{path: string, status: number, error: {code: string, message: string, retryable: boolean} | null, evidence: Record<string, any>}} Result */
/** @typedef {{path: string, version_id?: string, if_match?: string}} Deletion */

/**
 * Delete listed files; missing ones count as deleted.
 *
 * @param {string} bucket @param {Listed[]} files @param {boolean} isConditional see `hasConditions`
 * @returns {Promise<Map<string, ApiError>>} the failures by path; 412 for a file that has other contents by now
 */
export async function deleteFiles(bucket, files, isConditional) {
  const failures = await deleteAll(bucket, files.map(({ path, etag }) => (isConditional ? { path, if_match: etag } : { path })));
  const unsupported = files.filter(({ path }) => failures.get(path)?.status === 501).map(({ path }) => ({ path }));
  const lasting = [...failures].filter(([, { status, evidence }]) => status !== 501 && (status !== 412 || evidence.etag));
  return new Map([...lasting, ...(await deleteAll(bucket, unsupported))]);
}

/** Delete files or versions. @param {string} bucket @param {Deletion[]} files @returns {Promise<Map<string, ApiError>>} the lasting failures by path */
export async function deleteAll(bucket, files) {
  /** @type {Map<string, ApiError>} */
  const failures = new Map();
  for (let left of inRequests(files)) {
    // Under a rate limit each request deletes only some, so the retries start over while there is progress.
    while (left.length) left = await withRetries(() => deleteSome(bucket, left, failures));
  }
  return failures;
}

/**
 * Send one request. Throws if it has settled no file.
 *
 * @param {string} bucket @param {Deletion[]} files @param {Map<string, ApiError>} failures gets the lasting ones
 * @returns {Promise<Deletion[]>} those to send again
 */
async function deleteSome(bucket, files, failures) {
  /** @type {Result[]} */
  const results = (await call("POST", `/v1/deletes/${encodeURIComponent(bucket)}`, { json: { files } })).files;
  const again = [];
  for (const [index, { path, status, error, evidence }] of results.entries()) {
    if (!error || status === 404) continue;
    const failure = new ApiError(sentence(error.message), status, error.code, { ...evidence, retryable: error.retryable });
    if (!isTemporary(failure)) failures.set(path, failure);
    else if (again.push(files[index]) === files.length) throw failure;
  }
  return again;
}

/** @param {Deletion[]} files @returns {Generator<Deletion[]>} */
function* inRequests(files) {
  const encoder = new TextEncoder();
  let start = 0;
  let size_bytes = 0;
  for (const [index, file] of files.entries()) {
    const entry_bytes = encoder.encode(JSON.stringify(file)).length + ",".length;
    if (index - start === FILES_MAX || size_bytes + entry_bytes > SIZE_BYTES_MAX) {
      yield files.slice(start, index);
      [start, size_bytes] = [index, 0];
    }
    size_bytes += entry_bytes;
  }
  yield files.slice(start);
}
