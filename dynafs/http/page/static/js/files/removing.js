/** Deleting entries: with an offer to undo it, or else after a question. */

import { h } from "../element.js";
import { counted } from "../format.js";
import { ask, note, noteFailure } from "../notes.js";
import { refuseConflicts } from "../operations/journal.js";
import { operation, showOutcomes } from "../operations/operate.js";
import { filesOf, outermost, titleOf } from "./changes.js";
import { newerThan, startNow } from "./cutoff.js";
import { FILES_MAX, deleteFiles } from "./deletes.js";
import { needsKey } from "./encryption.js";
import { undelete } from "./history/deleted.js";
import { UNVERSIONED, readKeeping } from "./history/requests.js";
import { mayRestore } from "./history/version_actions.js";
import { WRITTEN_MEANWHILE, fate } from "./history/wording.js";
import { hasConditions, policyOf } from "./unchanged.js";

/**
 * @typedef {object} Job
 * @property {string} bucket @property {string} prefix of the folder that was shown @property {import("./changes.js").Chosen[]} entries
 * @property {import("./cutoff.js").Start} start @property {boolean} mayUndo @property {boolean} hasSiblings @property {boolean} hasOwnKeys
 */

const NOTE_LASTS_MS = 15_000;
/** Up to this many objects are undeleted one by one. For more, Undo asks about their folders. */
const REMEMBERED_MAX = 5000;

const remove = operation("delete", { done: "deleted", prepare, left });

/** @param {Scope} scope @param {Entry[]} chosen */
export async function removeEntries(scope, chosen) {
  const { bucket, prefix } = scope;
  const entries = outermost(chosen);
  const names = entries.map(({ path }) => `${bucket}/${path}`);
  refuseConflicts(names);
  const mayUndo = mayRestore(scope) && scope.may("s3:ListBucketVersions");
  const job = { bucket, prefix, entries, start: await startNow(), mayUndo, hasSiblings: chosen.some((one) => one.siblings), hasOwnKeys: chosen.some(needsKey) };
  await remove({ title: `Deleting ${titleOf(entries)}`, names, job });
}

/** @param {Job} job @param {boolean} isContinued @returns {Promise<import("../operations/operate.js").Work | null>} */
async function prepare(job, isContinued) {
  const { bucket, prefix, entries } = job;
  // The promise of an undo must not rest on settings that have changed since the folder was opened.
  const [versioning, policy] = await Promise.all([readKeeping(bucket).catch(() => UNVERSIONED), policyOf(bucket)]);
  const obstacle = whyNoUndo(job, versioning, policy.conflict === "keep-both");
  const content = [h("p", {}, `${obstacle} What you delete ${fate(versioning)}.`)];
  if (obstacle && !(await ask({ title: `Delete ${titleOf(entries)}?`, content, submit: "Delete", isDanger: true, read: () => true }))) return null;
  /** @type {import("./changes.js").Chosen[]} */
  const remembered = [];
  /** @param {Run} run */
  const offerUndo = ({ tally, problem }) => {
    const count = tally.count("done");
    const text = `${problem || count < tally.total ? counted(count, "object") : titleOf(entries)} deleted`;
    const targets = isContinued || count > REMEMBERED_MAX ? entries : remembered;
    const onaction = () => undelete({ bucket, prefix, versioning }, targets, job.start.secondMs).catch(noteFailure);
    if (obstacle) note(text);
    else note(`${text}. What you delete ${fate(versioning)}.`, { action: "Undo", onaction, lasts_ms: NOTE_LASTS_MS });
  };
  return {
    perform: (run) => perform(job, run, hasConditions(policy), (file) => remembered.length < REMEMBERED_MAX && remembered.push({ ...file, isFolder: false })),
    conclude: async (run) => {
      if (!run.tally.total || run.tally.count("skipped")) await showOutcomes(run, "deleted");
      if (run.tally.count("done")) offerUndo(run);
    },
    ondeclined: (run) => run.tally.count("done") && offerUndo(run),
  };
}

/** @param {Job} job @param {Versioning} versioning @param {boolean} keepsBoth @returns {string} empty if the page can bring them back */
function whyNoUndo({ entries, mayUndo, hasSiblings, hasOwnKeys }, { status, trash_s, isTrashClosed }, keepsBoth) {
  if (status !== "enabled" && trash_s === 0) return "This cannot be undone: the bucket has no trash.";
  if (status !== "enabled" && !trash_s) return "You cannot undo this here.";
  if (status !== "enabled" && isTrashClosed) return "This cannot be undone: the trash takes nothing now, as on a full disk.";
  if (!mayUndo) return "Your key may not undo this.";
  if (hasSiblings || (keepsBoth && entries.some((one) => one.isFolder))) return "An object with concurrent versions cannot be undeleted as it is.";
  return !trash_s && hasOwnKeys ? "Undoing this takes the object's own encryption key." : "";
}

/** @param {Job} job @returns {(file: Listed) => boolean} whether a file was written after it was shown, or after the click */
function writtenAfter({ entries, start }) {
  const shown = new Map(entries.filter((one) => !one.isFolder).map((one) => [one.path, one]));
  const isNewer = newerThan(start);
  return (file) => {
    const then = shown.get(file.path);
    return then ? then.etag !== file.etag || then.modified_unix_ms !== file.modified_unix_ms : isNewer(file);
  };
}

/** Delete files whenever they fill a request. @param {Job} job @param {Run} run @param {boolean} isConditional @param {(file: Listed) => void} ondeleted */
async function perform(job, run, isConditional, ondeleted) {
  const isWritten = writtenAfter(job);
  /** @type {Listed[]} */
  const due = [];
  const sendSome = async () => {
    run.signal.throwIfAborted();
    const files = due.splice(0, FILES_MAX);
    const failures = await deleteFiles(job.bucket, files, isConditional);
    for (const file of files) {
      const error = failures.get(file.path);
      if (!error) ondeleted(file);
      if (error?.status === 412) run.add("skipped", file.path, WRITTEN_MEANWHILE);
      else run.add(error ? "failed" : "done", file.path, error?.message);
    }
  };
  for await (const page of filesOf(job.bucket, job.entries, run.signal)) {
    for (const file of page) {
      if (isWritten(file)) run.add("skipped", file.path, WRITTEN_MEANWHILE);
      else due.push(file);
    }
    while (due.length >= FILES_MAX) await sendSome();
  }
  while (due.length) await sendSome();
}

/** @param {Job} job @param {AbortSignal} signal */
async function* left(job, signal) {
  const isWritten = writtenAfter(job);
  for await (const page of filesOf(job.bucket, job.entries, signal)) yield page.filter((file) => !isWritten(file));
}
