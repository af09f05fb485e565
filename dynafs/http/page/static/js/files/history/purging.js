/** Removing all versions of deleted files, a page of their listing at a time. */

import { call, fileUrl, hasStatus } from "../../api.js";
import { atOnce } from "../../operations/run.js";
import { newerThan } from "../cutoff.js";
import { FILES_MAX, deleteAll } from "../deletes.js";
import { locksInWords } from "./locks.js";
import { listVersions, routeUrl } from "./requests.js";
import { WRITTEN_MEANWHILE } from "./wording.js";

/** @typedef {import("./deleted.js").Target} Target */
/** @typedef {["done" | "skipped" | "failed", string, string]} Outcome with the path and the reason */

/** Versions of one file in a request. A node may have to remove them one by one, and the response waits for all. */
const FILE_VERSIONS_MAX = 16;

/**
 * @param {string} bucket @param {Target[]} targets @param {Set<string> | null} chosen the paths that were confirmed, null for all deleted files
 * @param {import("../cutoff.js").Start} start @param {AbortSignal} signal @returns {AsyncGenerator<Outcome>}
 */
export async function* purgeFiles(bucket, targets, chosen, start, signal) {
  /** @type {Version[][]} */
  const files = [];
  let entries = 0;
  const isNewer = newerThan(start);
  for await (const versions of histories(bucket, targets, signal)) {
    const [{ path, is_delete_marker, is_latest }] = versions;
    if (!(chosen ? chosen.has(path) : is_delete_marker)) continue;
    if (!is_delete_marker || !is_latest || versions.some(isNewer)) yield ["skipped", path, WRITTEN_MEANWHILE];
    else if (versions.some((one) => locksInWords(one).length)) yield ["skipped", path, "It has a locked version."];
    else {
      files.push(versions);
      entries += versions.length;
    }
    if (entries >= FILES_MAX) {
      yield* await purgeBatch(bucket, files.splice(0), signal);
      entries = 0;
    }
  }
  yield* await purgeBatch(bucket, files, signal);
}

/** Yield the versions of each file, newest first. @param {string} bucket @param {Target[]} targets @param {AbortSignal} signal @returns {AsyncGenerator<Version[]>} */
export async function* histories(bucket, targets, signal) {
  for (const { path, isFolder } of targets) {
    const address = isFolder ? `/v1/versions/${encodeURIComponent(bucket)}` : routeUrl("versions", bucket, path);
    /** @type {Version[]} */
    const versions = [];
    try {
      for await (const one of listVersions(address, isFolder ? { prefix: path } : {}, signal)) {
        if (versions.length && versions[0].path !== one.path) yield versions.splice(0);
        versions.push(one);
      }
    } catch (error) {
      // An earlier run has purged this file.
      if (isFolder || versions.length || !hasStatus(error, 404)) throw error;
    }
    if (versions.length) yield versions;
  }
}

/** @param {string} bucket @param {Version[][]} files @param {AbortSignal} signal @returns {Promise<Outcome[]>} */
async function purgeBatch(bucket, files, signal) {
  /** @type {Map<string, string>} */
  const failures = new Map();
  const remove = async (/** @type {Version[]} */ versions) => {
    signal.throwIfAborted();
    const left = versions.filter(({ path }) => !failures.has(path));
    // The id "null" may name a newer version by now, so it takes a condition. For a marker, only a single request has one.
    const entries = left.filter((one) => !isNullMarker(one)).map(({ path, version_id, etag }) => ({ path, version_id, ...(version_id === "null" && { if_match: etag }) }));
    for (const [path, error] of await deleteAll(bucket, entries)) failures.set(path, error.message);
    await atOnce(left.filter(isNullMarker).map((one) => one.path), async (path) => {
      const request = call("DELETE", fileUrl(bucket, path), { query: { version_id: "null" }, headers: { "If-None-Match": "*" } });
      await request.catch((error) => failures.set(path, error.message));
    });
  };
  const older = files.map((versions) => versions.slice(1).reverse());
  while (older.some((versions) => versions.length)) await remove(older.flatMap((versions) => versions.splice(0, FILE_VERSIONS_MAX)));
  // The delete marker goes last, so that an interruption does not bring the file back.
  await remove(files.map(([marker]) => marker));
  return files.map(([{ path }]) => [failures.has(path) ? "failed" : "done", path, failures.get(path) ?? ""]);
}

/** @param {Version} version */
function isNullMarker({ version_id, is_delete_marker }) {
  return version_id === "null" && is_delete_marker;
}
