/** Undeleting files, and removing deleted files for good. */

import { ApiError } from "../../api.js";
import { h } from "../../element.js";
import { count, counted } from "../../format.js";
import { ask, confirmByTyping, note } from "../../notes.js";
import { withProgress } from "../../progress.js";
import { atOnce, finishDeletions } from "../changes.js";
import { locksInWords } from "./locks.js";
import { listVersions, makeCurrent, purge, routeUrl } from "./requests.js";
import { Tally } from "./tally.js";

/** @typedef {import("./requests.js").Scope} Scope */
/** @typedef {Pick<import("../listing.js").Entry, "path" | "isFolder" | "is_delete_marker">} Target */
/** @typedef {(bucket: string, path: string, signal: AbortSignal) => Promise<string>} FileAction resolves to why the file is left alone, or "" */

const WRITTEN_MEANWHILE = "It was written meanwhile.";

/** @param {Scope} scope @param {Target[]} targets */
export async function undelete({ bucket }, targets) {
  const paths = await deletedPaths(bucket, targets);
  if (!paths.length) return;
  if (targets.some((one) => one.isFolder)) {
    const content = [h("p", {}, "Each comes back as its last version, however long ago it was deleted. This includes subfolders.")];
    if (!(await ask({ title: `Undelete ${counted(paths.length, "file")}?`, content, submit: "Undelete", read: () => true }))) return;
  }
  await forAll(bucket, paths, undeleteFile, "Undeleting", "undeleted");
}

/** @param {Scope} scope @param {Target[]} targets */
export async function purgeDeleted({ bucket }, targets) {
  const paths = await deletedPaths(bucket, targets);
  if (!paths.length) return;
  const what = paths.length === 1 ? `“${paths[0]}”` : counted(paths.length, "deleted file");
  const text = `All versions of ${what} are removed, except for files that have a locked version. This cannot be undone.`;
  if (!(await confirmByTyping({ title: "Remove for good?", text, name: bucket, submit: "Remove for good", act: async () => {} }))) return;
  await forAll(bucket, paths, purgeFile, "Removing", "removed for good");
}

/** @param {string} bucket @param {Target[]} targets @returns {Promise<string[]>} */
function deletedPaths(bucket, targets) {
  return withProgress("Looking for deleted files", async ({ report, signal }) => {
    await finishDeletions();
    const paths = targets.filter((one) => one.is_delete_marker).map((one) => one.path);
    for (const { path: prefix } of targets.filter((one) => one.isFolder)) {
      for await (const one of listVersions(`/v1/versions/${encodeURIComponent(bucket)}`, { prefix, latest: true }, signal)) {
        if (one.is_delete_marker) report(`${count(paths.push(one.path))} found`);
      }
    }
    signal.throwIfAborted();
    if (!paths.length) note("No deleted files were found");
    return paths;
  });
}

/** @param {string} bucket @param {string[]} paths @param {FileAction} act @param {string} title @param {string} done */
async function forAll(bucket, paths, act, title, done) {
  const tally = new Tally();
  await withProgress(title, ({ report, signal }) =>
    atOnce(paths, async (path) => {
      try {
        signal.throwIfAborted();
        const reason = await act(bucket, path, signal);
        tally.add(reason ? "skipped" : "done", path, reason);
      } catch (error) {
        if (!(error instanceof ApiError || signal.aborted)) throw error;
        tally.add("failed", path, error instanceof ApiError ? error.message : "Stopped.");
      }
      report(`${count(tally.total)} of ${counted(paths.length, "file")}`, tally.total / paths.length);
    }),
  );
  if (tally.count("done") === paths.length) note(`${counted(paths.length, "file")} ${done}`);
  else await ask({ title: `Not all files were ${done}`, content: [tally.show({ done, skipped: "left alone", failed: "not finished" })], submit: "Close", isResult: true, read: () => true });
}

/** A copy needs no right to purge, and leaves the deletion in the history. @type {FileAction} */
async function undeleteFile(bucket, path, signal) {
  for await (const version of listVersions(routeUrl("versions", bucket, path), { limit: 10 }, signal)) {
    if (version.is_delete_marker) continue;
    if (version.is_latest) return WRITTEN_MEANWHILE;
    await makeCurrent(bucket, version, { "If-None-Match": "*" });
    return "";
  }
  return "No version of it is kept.";
}

/** @type {FileAction} */
async function purgeFile(bucket, path, signal) {
  const versions = [];
  for await (const version of listVersions(routeUrl("versions", bucket, path), {}, signal)) {
    if (version.is_latest && !version.is_delete_marker) return WRITTEN_MEANWHILE;
    if (locksInWords(version).length) return "It has a locked version.";
    versions.push(version);
  }
  // The delete marker goes last, so that an interruption does not bring the file back.
  for (const version of versions.reverse()) {
    signal.throwIfAborted();
    await purge(bucket, version);
  }
  return "";
}
