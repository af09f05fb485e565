/** Whether objects are still those that the page has shown, so that they may be deleted or replaced. */

import { call, hasStatus } from "../api.js";
import { withRetries } from "../retries.js";

/** @typedef {{path: string, etag: string, modified_unix_ms: number, size_bytes?: number}} Listed */

/** If the key may not ask, the default is assumed. @param {string} bucket @returns {Promise<{consistency?: string, conflict?: string}>} */
export function policyOf(bucket) {
  return call("GET", `/v1/buckets/${encodeURIComponent(bucket)}`).then(({ policy }) => policy, () => ({}));
}

/** An available bucket refuses them. @param {{consistency?: string}} policy */
export const hasConditions = (policy) => policy.consistency !== "available";

/** @param {string | undefined} etag of the only object that a write may replace @returns {Record<string, string>} */
export const onlyOver = (etag) => (etag === undefined ? { "If-None-Match": "*" } : { "If-Match": `"${etag}"` });

/** With this, a write in a bucket that keeps siblings replaces them instead of adding one. Other buckets ignore it. */
export const OVER_SIBLINGS = { "X-Dynafs-Context": "*" };

/**
 * List files again. Unlike a condition, this works in available buckets, and notices a write of the same contents.
 *
 * @param {string} bucket @param {Listed[]} files @returns {Promise<Listed[]>} those that were written since
 */
export async function writtenSince(bucket, files) {
  const present = new Map((await listedAgain(bucket, files)).map((one) => [one.path, one]));
  return files.filter((file) => {
    const now = present.get(file.path);
    return now && (now.etag !== file.etag || now.modified_unix_ms !== file.modified_unix_ms);
  });
}

/** @param {string} bucket @param {Listed[]} files @param {AbortSignal} [signal] @returns {Promise<Listed[]>} those that exist, as they are now */
export async function listedAgain(bucket, files, signal) {
  if (!files.length) return [];
  const query = { prefix: commonPrefix(files), limit: files.length === 1 ? 1 : null };
  const page = await withRetries(() => call("GET", `/v1/files/${encodeURIComponent(bucket)}`, { query, signal }), signal).catch((error) => {
    // A policy may allow only the prefixes of folders, which leaves the conditions.
    if (hasStatus(error, 403)) return { files };
    throw error;
  });
  /** @type {Map<string, Listed>} */
  const present = new Map(page.files.map((/** @type {Listed} */ one) => [one.path, one]));
  const found = files.flatMap((file) => present.get(file.path) ?? []);
  if (!page.cursor || files.length === 1) return found;
  // Narrower prefixes skip the millions of objects that may lie between these.
  const rest = files.filter((file) => !present.has(file.path)).sort((a, b) => (a.path < b.path ? -1 : 1));
  const half = rest.splice(rest.length >> 1);
  return found.concat(await listedAgain(bucket, rest, signal), await listedAgain(bucket, half, signal));
}

/** @param {Listed[]} files */
function commonPrefix(files) {
  const letters = [...files[0].path];
  for (const { path } of files) while (!path.startsWith(letters.join(""))) letters.pop();
  return letters.join("");
}
