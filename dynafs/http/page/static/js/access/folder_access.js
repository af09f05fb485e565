/** Who has access to a folder or bucket, and changing that without a policy. For operators. */

import { ApiError, call, changedMeanwhile, fileUrl, sentence } from "../api.js";
import { h, redraw } from "../element.js";
import { linkTo } from "../endpoints.js";
import { choice, field, select } from "../fields.js";
import { counted } from "../format.js";
import { icon } from "../icons.js";
import { ask, command, noteFailure } from "../notes.js";
import { ignoredAclsWarning } from "./acls.js";
import { mayManageKeys } from "./allowed.js";
import { checkAccess } from "./check.js";
import { ANONYMOUS, changeGrant, keyOptions, rightBoxes, scopeOf } from "./grants.js";
import { accessorList, publicWays, verbsOf, wayInWords, whoHasAccess } from "./who.js";

/** @typedef {import("./who.js").Accessors} Accessors */

const PUBLIC_LEVELS = [
  ["", "Private", "Requests need a key."],
  ["get", "Public objects", "Everyone who knows an object's address can download it."],
  ["read", "Public objects and listing", "Everyone can list and download the objects, old versions included."],
];

/** What each of those levels lets everyone do. @type {Record<string, string[]>} */
const LEVEL_ACTIONS = { "": [], get: ["s3:GetObject"], read: ["s3:GetObject", "s3:GetObjectVersion", "s3:ListBucket", "s3:ListBucketVersions"] };

/** @param {string} bucket @param {string} folder "" for the whole bucket */
export async function showAccess(bucket, folder) {
  const body = h("div", { class: "stack access" }, h("p", { class: "soft" }, "Finding out who has access…"));
  let asked = 0;
  const draw = async () => {
    const number = ++asked;
    try {
      const found = await whoHasAccess(bucket, folder);
      if (number === asked) redraw(body, publicSection(found, draw), keysSection(found, draw));
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      // What was shown before may no longer be true.
      if (number === asked) redraw(body, h("p", { class: "bad" }, `Who has access is not known. ${error.message}`), h("button", { type: "button", onclick: draw }, "Try again"));
    }
  };
  void draw();
  await ask({ title: `Access to “${scopeOf(bucket, folder)}”`, content: [body], submit: "Done", isResult: true, read: () => true });
}

/** @returns {Promise<Key[]>} */
const allKeys = async () => (await call("GET", "/v1/keys")).keys;

/** @param {Accessors} found */
const linksOf = (found) => found.accessors.filter((one) => one.kind === "link");

const publicGrants = async () => (await allKeys()).find((key) => key.id === ANONYMOUS)?.grants ?? {};

/** @param {Accessors} found @param {() => Promise<void>} onchanged */
function publicSection(found, onchanged) {
  const ways = publicWays(found);
  const everywhere = ways.filter((one) => !one.is_partial && !one.conditions).flatMap((one) => one.actions);
  const title = everywhere.length ? `Public: everyone can ${verbsOf(everywhere)}` : ways.length ? "Partly public" : linksOf(found).length ? "Shared by link" : "Private";
  const change = h("button", { type: "button", onclick: () => choosePublic(found).catch(noteFailure).then(onchanged) }, "Change…");
  return h(
    "section",
    {},
    h("header", {}, h("h2", { class: title === "Private" ? "" : "attention" }, title), change),
    found.notes.map((text) => h("p", { class: "attention" }, sentence(text))),
    everywhere.includes("s3:GetObject") && command(linkTo(`${fileUrl(found.bucket, found.path)}OBJECT`)),
  );
}

/** @param {Accessors} found @param {string} level @returns {string} sentences on what is open beyond it, if anything */
function beyond(found, level) {
  const ways = publicWays(found).map((way) => ({ ...way, actions: way.actions.filter((one) => !LEVEL_ACTIONS[level].includes(one)) }));
  const open = ways.filter((way) => way.actions.length).map((way) => wayInWords(way, found));
  const links = level ? 0 : linksOf(found).length;
  return [open.length > 0 && `Everyone can ${open.join("; ")}.`, links > 0 && `Visitors have access by ${counted(links, "link")}.`].filter(Boolean).join(" ");
}

/** @param {Accessors} found */
async function choosePublic(found) {
  const scope = scopeOf(found.bucket, found.path);
  let held = new Map(Object.entries(await publicGrants())).get(scope) ?? [];
  const level = held.join(",");
  // A level is preselected only if it tells the whole truth.
  const isTrue = Object.hasOwn(LEVEL_ACTIONS, level) && !beyond(found, level);
  const other = isTrue ? [] : [["unchanged", "Unchanged", beyond(found, "") || `Everyone has the permissions ${held.join(", ")}.`]];
  const current = isTrue ? level : "unchanged";
  const offered = PUBLIC_LEVELS.filter(([value]) => !value || value === current || mayManageKeys());
  const options = [...offered, ...other].map(([value, title, text]) => choice(h("input", { type: "radio", name: "level", value, checked: value === current, autofocus: value === current }), title, text));
  const levels = h("fieldset", { class: "choices" }, h("legend", {}, "This includes subfolders. Links, the bucket's policy and the ACLs of objects stay as they are."), options);
  const read = async () => {
    const { value } = /** @type {HTMLInputElement} */ (levels.querySelector("input:checked"));
    if (value === "unchanged") return;
    const wanted = value ? [value] : [];
    // What someone has opened meanwhile would stay open, and what they have closed would open again.
    const grants = new Map(Object.entries(await publicGrants()));
    const present = grants.get(scope) ?? [];
    const isKnown = (/** @type {string} */ one) => held.includes(one) || wanted.includes(one);
    if (!present.every(isKnown) || held.some((one) => wanted.includes(one) && !present.includes(one))) throw changedMeanwhile("the public access");
    // In this order, links that are to stay public never fail in between.
    await changeGrant(ANONYMOUS, "allow", scope, wanted);
    await changeGrant(ANONYMOUS, "deny", scope, held.filter((one) => !wanted.includes(one)));
    held = wanted;
    for (const [below, rights] of value ? [] : grants) {
      if (below !== scope && below.startsWith(`${found.bucket}/${found.path}`)) await changeGrant(ANONYMOUS, "deny", below, rights);
    }
    const rest = beyond(await whoHasAccess(found.bucket, found.path), value);
    if (rest) throw new ApiError(`${value ? "Saved, but more than that is public" : "It has no public grant of its own now, but is still not private"}. ${rest}`, 0, "still_public");
  };
  return ask({ title: `Public access to “${scope}”`, content: [levels, ignoredAclsWarning()], submit: "Save", read });
}

/** @param {Accessors} found @param {() => Promise<void>} onchanged */
function keysSection(found, onchanged) {
  const { bucket, path } = found;
  const allow = mayManageKeys() && h("button", { type: "button", onclick: () => allKeys().then((keys) => allowKey(keys, bucket, path)).then(onchanged, noteFailure) }, icon("add"), "Allow a key…");
  const check = h("button", { type: "button", onclick: () => allKeys().then((keys) => checkAccess(keys, ANONYMOUS, `${bucket}/${path}`), noteFailure) }, "Check access…");
  return h("section", {}, h("header", {}, h("h2", {}, "Who has access"), check, allow), accessorList(found, onchanged));
}

/** @param {Key[]} keys @param {string} bucket @param {string} folder */
function allowKey(keys, bucket, folder) {
  const scope = scopeOf(bucket, folder);
  const key = select({ "": "Choose…", ...keyOptions(keys.filter((one) => !one.parent)) }, "");
  const rights = rightBoxes();
  rights.limitTo(folder);
  const read = () => {
    if (!key.value) throw new ApiError("Choose a key. New ones are made under Keys.", 0, "request_invalid");
    if (!rights.read().length) throw new ApiError("Choose at least one permission.", 0, "request_invalid");
    return changeGrant(key.value, "allow", scope, rights.read());
  };
  return ask({ title: `Allow a key in “${scope}”`, content: [field("Key", key), ...rights.content], submit: "Allow", read });
}
