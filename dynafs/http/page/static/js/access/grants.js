/** A key's grants: showing, adding and removing them. Each request changes one grant and nothing else of the key. */

import { sentence } from "../api.js";
import { h } from "../element.js";
import { icon } from "../icons.js";
import { changeAccess } from "../keys/lockout.js";
import { note, noteFailure } from "../notes.js";

/**
 * @typedef {object} Key
 * @property {string} id @property {string} name @property {number} created_unix_ms @property {number} expires_unix_ms
 * @property {Record<string, string[]>} grants @property {string[]} rights @property {boolean} [is_unreadable] @property {string} [policy]
 * @property {string[]} [owned_buckets] those that it has created or was given, and is admin of
 * @property {Record<string, string[]>} [full_grants] from a node of the previous release, whose `grants` omit `purge`
 * @property {{provider: string, match: Record<string, string[]>, like?: Record<string, string[]>}} [trust] who gets it, if it is a role
 * @property {string[]} [warnings] if a role admits other users than it seems to
 * @property {boolean} [is_disabled] @property {boolean} [self_service]
 * @property {string[]} [groups] @property {string[]} [disabled_groups] @property {string[]} [policies] @property {string} [username]
 * @property {string} [parent] @property {string} [policy_rules] @property {string} [description] of a service account
 * @property {string[]} [notes] likely mistakes, such as a grant for a missing bucket
 */

export const ANONYMOUS = "anonymous";
const FOLDER_RIGHTS = ["get", "list", "read", "write", "purge"];
const RIGHTS = [...FOLDER_RIGHTS, "admin", "create"];

/** @param {string} id */
export const keyUrl = (id) => `/v1/keys/${encodeURIComponent(id)}`;

/** An import gave all its users the same name. @param {{id: string, name?: string}} key */
export const nameOf = ({ id, name }) => (name && name !== "MinIO: user" ? name : id);

/** @param {Key} key */
export function grantsOf(key) {
  const grants = { ...(key.full_grants ?? key.grants) };
  for (const bucket of key.owned_buckets ?? []) grants[bucket] = [...new Set([...(Object.hasOwn(grants, bucket) ? grants[bucket] : []), "admin"])];
  return grants;
}

/** @param {Key} key */
export const isExpired = (key) => key.expires_unix_ms > 0 && key.expires_unix_ms <= Date.now();

/** @param {Key[]} keys @returns {Record<string, string>} options for a select; names need not be unique */
export function keyOptions(keys) {
  return Object.fromEntries(keys.filter(({ id }) => id !== ANONYMOUS).map((key) => [key.id, nameOf(key) === key.id ? key.id : `${key.name} (${key.id})`]));
}

/** @param {string} bucket @param {string} folder or "" @returns {string} */
export const scopeOf = (bucket, folder) => (folder ? `${bucket}/${folder}` : bucket);

/** @param {string} id @param {"allow" | "deny"} change @param {string} scope "" for the cluster @param {string[]} rights */
export async function changeGrant(id, change, scope, rights) {
  if (!rights.length) return;
  const { notes = [] } = await changeAccess("POST", `${keyUrl(id)}/${change}`, { json: { bucket: scope, rights } });
  for (const text of notes) note(sentence(text), { lasts_ms: 12000 });
}

/** @param {{id: string}} key @param {string} scope @param {string[]} rights @param {(() => Promise<void>) | null} onremoved null if it cannot be removed here */
export function grantChip(key, scope, rights, onremoved) {
  const text = `${scope === "*" ? "all buckets" : scope || "cluster"}: ${rights.join(", ")}`;
  const remove = () => changeGrant(key.id, "deny", scope, rights).catch(noteFailure).then(onremoved);
  const button = onremoved && h("button", { type: "button", class: "plain square", onclick: remove, title: "Take back", "aria-label": `Take back ${text}` }, icon("close"));
  return h("li", { class: "grant", "data-key": scope }, text, button);
}

/** Checkboxes for the rights in a bucket or folder. */
export function rightBoxes() {
  const boxes = RIGHTS.map((right) => h("input", { type: "checkbox", value: right, checked: right === "read" }));
  const labels = boxes.map((box) => h("label", { class: "box" }, box, box.value));
  const hint = "Read is get and list. Write includes deleting, but only purge and admin remove versions. "
    + "Admin also restores from the trash and overrides governance locks, so give a backup program only read and write.";
  return {
    content: [h("fieldset", { class: "boxes", "aria-label": "Permissions" }, labels), h("p", { class: "soft" }, hint)],
    read: () => RIGHTS.filter((_, i) => boxes[i].checked && !labels[i].hidden),
    /** @param {string} folder */
    limitTo(folder) {
      for (const label of labels.slice(FOLDER_RIGHTS.length)) label.hidden = Boolean(folder);
    },
  };
}
