/** What can be done with one version. Each action resolves to whether it has changed something. */

import { ApiError } from "../../api.js";
import { h } from "../../element.js";
import { moment } from "../../format.js";
import { ask, note, noteFailure } from "../../notes.js";
import { refuseConflicts } from "../../operations/journal.js";
import { activeRetention, bypassChoice, editRetention, isRetentionBinding, toggleLegalHold } from "./locks.js";
import { makeCurrent, purge, readKeeping, restoreOne } from "./requests.js";
import { endOf, fate } from "./wording.js";

/** @typedef {(scope: Scope, version: Version) => Promise<boolean | null>} Action */

/** @param {Scope} scope @returns {boolean} a restore reads one version and writes another */
export const mayRestore = ({ may }) => may("s3:GetObjectVersion", "s3:PutObject");

/** @param {Scope} scope @returns {boolean} */
export const mayPurge = ({ may }) => may("s3:DeleteObjectVersion");

/** @param {Scope} scope @param {Version} version @returns {Record<string, Action>} by their labels, as far as the key may take them */
export function actionsFor(scope, version) {
  if (version.ended) return !version.is_delete_marker && mayRestore(scope) ? { Restore: restoreVersion } : {};
  if (scope.versioning.status === "off") return {};
  const isLockable = !version.is_delete_marker && scope.versioning.object_lock;
  return {
    ...(!version.is_delete_marker && !version.is_latest && mayRestore(scope) && { Restore: restoreVersion }),
    ...(isLockable && scope.may("s3:PutObjectRetention") && { "Retention…": editRetention }),
    ...(isLockable && scope.may("s3:PutObjectLegalHold") && !version.legal_hold && { "Legal hold…": toggleLegalHold }),
    ...(version.legal_hold && scope.may("dynafs:LiftLegalHold") && { "Lift hold…": toggleLegalHold }),
    ...(mayPurge(scope) && !version.legal_hold && !isRetentionBinding(scope, version) && { "Remove…": removeVersion }),
  };
}

/** @param {Scope} scope @param {Entry} version @param {string} [at] when it was current; the id "null" may name another by now @returns {Promise<boolean>} */
export async function restoreVersion({ bucket }, version, at) {
  try {
    refuseConflicts([`${bucket}/${version.path}`]);
    const versioning = await readKeeping(bucket);
    const { path, version_id, ended } = version;
    const usesTrash = Boolean(versioning.trash_s) || Boolean(ended) || versioning.status === "off";
    if (versioning.status !== "enabled" && !usesTrash) {
      const content = [h("p", {}, `Versioning is suspended. What is there now ${fate(versioning)}.`)];
      if (!(await ask({ title: "Replace the current version?", content, submit: "Restore", isDanger: true, read: () => true }))) return false;
    }
    if (!usesTrash) await makeCurrent(bucket, version);
    const reason = usesTrash && (await restoreOne(bucket, at ? { path, at } : { path, version_id }));
    if (reason) throw new ApiError(`Not restored. ${reason}`, 0, "not_restored");
  } catch (error) {
    noteFailure(error);
    return false;
  }
  note(`Restored the version of ${moment(version.modified_unix_ms)}`);
  return true;
}

/** @type {Action} */
async function removeVersion({ bucket }, version) {
  const versioning = await readKeeping(bucket).catch(noteFailure);
  if (!versioning) return false;
  const what = version.is_delete_marker ? "delete marker" : "version";
  const next = version.is_latest ? " The version before it, if there is one, becomes the current one." : "";
  const text = h("p", {}, `The ${what} of ${moment(version.modified_unix_ms)} is removed from the history of “${version.name}”. It ${endOf(versioning)}.${next}`);
  const bypass = bypassChoice("This version is still locked.", true);
  const read = async () => {
    refuseConflicts([`${bucket}/${version.path}`]);
    await purge(bucket, version, bypass.input.checked);
    return true;
  };
  return ask({ title: `Remove this ${what}?`, content: activeRetention(version) ? [text, bypass.element] : [text], submit: "Remove", isDanger: true, read });
}
