/** The way to its folders for a key that may not list a whole bucket. */

import { call } from "../api.js";
import { folderAddress } from "../router.js";
import { accessAt, mayInspect } from "./allowed.js";

/** A key that sees more buckets starts at their list: each one takes a request. */
const BUCKETS_MAX = 50;

/** @param {Access} access @param {string} prefix @returns {string[]} the subfolders that lead to the key's folders */
export function waysDown({ listable, writable }, prefix) {
  const ends = [...listable, ...writable].filter((one) => one.startsWith(prefix) && one.includes("/", prefix.length));
  return [...new Set(ends.map((one) => one.slice(0, one.indexOf("/", prefix.length) + 1)))];
}

/** @returns {Promise<string>} the address of the only folder that the key may list or, failing that, write to; else "" */
export async function homeAddress() {
  if (mayInspect()) return "";
  /** @type {{buckets: string[], cursor: string | null}} */
  const { buckets, cursor } = await call("GET", "/v1/files", { query: { limit: BUCKETS_MAX } });
  if (cursor) return "";
  const accesses = await Promise.all(buckets.map((bucket) => accessAt(bucket, "")));
  // Only a key that reads a whole bucket may watch it.
  if (accesses.some(({ mayWatch }) => mayWatch)) return "";
  for (const kind of /** @type {const} */ (["listable", "writable"])) {
    const [home, other] = buckets.flatMap((bucket, i) => accesses[i][kind].map((folder) => ({ bucket, folder })));
    if (!other && home?.folder.endsWith("/")) return folderAddress(home.bucket, home.folder);
  }
  return "";
}
