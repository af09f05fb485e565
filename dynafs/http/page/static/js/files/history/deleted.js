/** Undeleting files, and removing the versions of deleted ones. */

import { h } from "../../element.js";
import { count, counted } from "../../format.js";
import { ask, confirmByTyping, note } from "../../notes.js";
import { operation } from "../../operations/operate.js";
import { lookUp } from "../../progress.js";
import { outermost, titleOf } from "../changes.js";
import { startNow } from "../cutoff.js";
import { listedAgain } from "../unchanged.js";
import { histories, purgeFiles } from "./purging.js";
import { listVersions, makeCurrent, readKeeping, restoreOne, routeUrl } from "./requests.js";
import { restore } from "./restore.js";
import { NOT_KEPT, WRITTEN_MEANWHILE, endOf } from "./wording.js";

/** @typedef {Pick<Entry, "path" | "isFolder">} Target a folder, or a deleted object */
/** @typedef {{bucket: string, targets: Target[], sinceMs: number, hasTrash: boolean}} Undeleting */
/** @typedef {{bucket: string, targets: Target[], paths: string[] | null, start: import("../cutoff.js").Start}} Purging paths: those that were confirmed, null for all */

/** Deleted files that are counted before they are removed. */
const COUNTED_MAX = 10_000;

const startUndeleting = operation("undelete", { done: "undeleted", prepare: prepareUndeleting, left: stillDeleted });
const startPurging = operation("purge", { done: "purged", prepare: (job) => ({ perform: (run) => purge(job, run) }), left: notPurged });

/** @param {string} bucket @param {Target[]} targets */
const namesOf = (bucket, targets) => targets.map(({ path }) => `${bucket}/${path}`);

/**
 * Without a trash this copies versions, which also works on a node of the previous release.
 *
 * @param {Pick<Scope, "bucket" | "prefix" | "versioning">} scope @param {Target[]} chosen
 * @param {number} [sinceMs] leaves out what was deleted in the folders before this time
 */
export function undelete(scope, chosen, sinceMs = 0) {
  const { bucket } = scope;
  const targets = outermost(chosen);
  const hasTrash = Boolean(scope.versioning.trash_s);
  if (!hasTrash || !targets.some((one) => one.isFolder)) {
    return startUndeleting({ title: `Undeleting ${titleOf(targets)}`, names: namesOf(bucket, targets), job: { bucket, targets, sinceMs, hasTrash } });
  }
  const at = sinceMs ? new Date(sinceMs).toISOString() : undefined;
  /** @type {import("./restore.js").Request[]} */
  const requests = targets.map(({ path, isFolder }) => ({ path, at, deleted_only: true, ...(!isFolder && { limit: 1 }) }));
  const text = h("p", {}, `Each ${at ? "object that was just deleted" : "deleted object that is still kept"} comes back as its last version. This includes subfolders.`);
  return restore(scope, requests, { title: "Undelete these objects?", text, submit: "Undelete" });
}

/** @param {Undeleting} job @param {boolean} isContinued @returns {Promise<import("../../operations/operate.js").Work | null>} */
async function prepareUndeleting(job, isContinued) {
  const { bucket, targets, sinceMs, hasTrash } = job;
  const hasFolders = targets.some((one) => one.isFolder);
  const files = hasFolders || isContinued ? await lookFor((signal) => (isContinued ? stillDeleted(job, signal) : deletedIn(bucket, targets, sinceMs, signal))) : targets;
  if (!isContinued && hasFolders) {
    const content = [h("p", {}, `Each comes back as its last version${sinceMs ? "" : ", however long ago it was deleted"}. This includes subfolders.`)];
    if (!files.length || !(await ask({ title: `Undelete ${counted(files.length, "object")}?`, content, submit: "Undelete", read: () => true }))) return null;
  }
  const fromTrash = async (/** @type {string} */ path) => (await restoreOne(bucket, { path, deleted_only: true })) ?? "It is no longer deleted, or no longer kept.";
  return { perform: (run) => run.each(files, ({ path }) => (hasTrash ? fromTrash(path) : undeleteFile(bucket, path, run.signal))) };
}

/** @param {Undeleting} job @param {AbortSignal} signal */
async function* stillDeleted({ bucket, targets, sinceMs }, signal) {
  const files = targets.filter((one) => !one.isFolder).map(({ path }) => ({ path, etag: "", modified_unix_ms: 0 }));
  // Those that could not be looked at come back as they are, without an ETag.
  const back = new Set((await listedAgain(bucket, files, signal)).filter((one) => one.etag).map((one) => one.path));
  yield* deletedIn(bucket, targets.filter((one) => one.isFolder || !back.has(one.path)), sinceMs, signal);
}

/** @param {Scope} scope @param {Target[]} chosen */
export async function purgeDeleted({ bucket }, chosen) {
  const targets = outermost(chosen);
  const found = await lookFor((signal) => deletedIn(bucket, targets, 0, signal), COUNTED_MAX);
  if (!found.length) return;
  const paths = found.length < COUNTED_MAX ? found.map((one) => one.path) : null;
  const what = found.length === 1 ? `“${found[0].path}”` : `${paths ? "" : "at least "}${counted(found.length, "deleted object")}`;
  const text = `All versions of ${what} are removed, except for objects that have a locked version. Each ${endOf(await readKeeping(bucket))}.`;
  if (!(await confirmByTyping({ title: "Remove all their versions?", text, name: bucket, submit: "Remove", act: async () => {} }))) return;
  await startPurging({ title: `Purging ${what}`, names: namesOf(bucket, targets), job: { bucket, targets, paths, start: await startNow() } });
}

/** @param {Purging} job @param {Run} run */
async function purge({ bucket, targets, paths, start }, run) {
  run.total = paths?.length ?? 0;
  for await (const outcome of purgeFiles(bucket, targets, paths && new Set(paths), start, run.signal)) run.add(...outcome);
}

/** @param {Purging} job @param {AbortSignal} signal */
async function* notPurged({ bucket, targets, paths }, signal) {
  const confirmed = paths && new Set(paths);
  for await (const [newest] of histories(bucket, targets, signal)) if (newest.is_delete_marker && (confirmed?.has(newest.path) ?? true)) yield [newest];
}

/** @param {string} bucket @param {Target[]} targets @param {number} sinceMs @param {AbortSignal} signal @returns {AsyncGenerator<{path: string}[]>} */
async function* deletedIn(bucket, targets, sinceMs, signal) {
  yield targets.filter((one) => !one.isFolder);
  for (const { path: prefix } of targets.filter((one) => one.isFolder)) {
    for await (const one of listVersions(`/v1/versions/${encodeURIComponent(bucket)}`, { prefix, latest: true }, signal)) {
      if (one.is_delete_marker && one.modified_unix_ms >= sinceMs) yield [one];
    }
  }
}

/** @param {(signal: AbortSignal) => AsyncIterable<{path: string}[]>} search @param {number} [limit] @returns {Promise<{path: string}[]>} */
function lookFor(search, limit = Infinity) {
  return lookUp("Looking for deleted objects", async (progress) => {
    const found = [];
    for await (const page of search(progress.signal)) {
      for (const { path } of page) found.push({ path });
      progress.report(`${count(found.length)} found`);
      if (found.length >= limit) break;
    }
    if (!found.length) note("No deleted objects were found");
    return found;
  });
}

/** A copy needs no right to purge, and leaves the deletion in the history. @param {string} bucket @param {string} path @param {AbortSignal} signal */
async function undeleteFile(bucket, path, signal) {
  for await (const version of listVersions(routeUrl("versions", bucket, path), { limit: 10 }, signal)) {
    if (version.is_delete_marker) continue;
    if (version.is_latest) return WRITTEN_MEANWHILE;
    await makeCurrent(bucket, version, { "If-None-Match": "*" });
    return "";
  }
  return NOT_KEPT;
}
