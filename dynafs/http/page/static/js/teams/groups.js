/** Groups: their members get the named policies that they have. */

import { mayManageKeys } from "../access/allowed.js";
import { keyOptions } from "../access/grants.js";
import { ApiError, call } from "../api.js";
import { h } from "../element.js";
import { counted } from "../format.js";
import { filteredList, itemRow, rowButtons, showList } from "../keys/list_view.js";
import { changeAccess } from "../keys/lockout.js";
import { ask, askText, confirmByTyping, note } from "../notes.js";
import { chips, choose, choosePolicies, groupUrl } from "./names.js";

/** @typedef {{name: string, is_disabled: boolean, members: string[], policies: string[], has_deny: boolean, from_minio: boolean, disabled_members?: string[], expired_members?: string[]}} Group */

/** @param {Context} context */
export function showGroups(context) {
  /** @type {Group[]} */
  let groups = [];
  const load = async (/** @type {Draw} */ draw) => {
    ({ groups } = await call("GET", "/v1/groups", { signal: context.signal }));
    return groups.map((group) => ({ words: [group.name, ...group.members, ...group.policies], row: () => groupRow(group, draw) }));
  };
  const nothing = h("div", { class: "empty" }, h("h2", {}, "No groups yet"), h("p", {}, "A group gives its named policies to all its members."));
  const read = (/** @type {string} */ name) => {
    if (groups.some((one) => one.name === name)) throw new ApiError(`There is a group ${name} already.`, 0, "request_invalid");
    return call("PUT", groupUrl(name)).then(() => true);
  };
  return showList(context, "Groups", filteredList("Filter groups", load, nothing), "New group", () => askText({ title: "New group", label: "Name", submit: "Make group", read }));
}

/** @param {Group} group @param {Draw} draw */
function groupRow(group, draw) {
  const { name, members, is_disabled } = group;
  const button = rowButtons(name, draw);
  const facts = h("span", { class: "facts soft" }, h("span", {}, counted(members.length, "member")), is_disabled && h("span", { class: "bad" }, "Disabled"));
  const actions = [
    button("Members", "keys", () => chooseMembers(name)),
    button("Named policies", "code", () => choosePolicies(name, groupUrl(name))),
    is_disabled ? button("Enable", "play", () => call("POST", `${groupUrl(name)}/enable`), "Enable") : button("Disable", "pause", () => disable(group), "Disable"),
  ];
  const held = [...chips("policy", group.policies), ...chips("member", members, { disabled: group.disabled_members, expired: group.expired_members })];
  return itemRow(name, [h("strong", {}, name), facts], held, mayManageKeys() ? actions : [], mayManageKeys() && button("", "remove", () => remove(group), "Delete"));
}

/** @param {string} name */
async function chooseMembers(name) {
  const [{ keys }, { members }] = await Promise.all([call("GET", "/v1/keys"), call("GET", groupUrl(name))]);
  const users = keyOptions(keys.filter((/** @type {Key} */ key) => !key.trust && !key.parent));
  return choose(`Members of ${name}`, Object.entries(users), members, (add, remove) => changeAccess("POST", `${groupUrl(name)}/members`, { json: { add, remove } }));
}

/** @param {Group} group */
function disable({ name, from_minio }) {
  const effect = from_minio ? "As in MinIO, its members lose all their permissions, also those from elsewhere" : "Its members lose what its policies allow, and stay bound by what they deny";
  const content = [h("p", {}, `${effect}. This applies within 5 seconds, until the group is enabled again.`)];
  return ask({ title: `Disable ${name}`, content, submit: "Disable", isDanger: true, read: () => changeAccess("POST", `${groupUrl(name)}/disable`).then(() => true) });
}

/** @param {Group} group */
async function remove({ name, members, has_deny }) {
  const text = `It has ${counted(members.length, "member")}. Their keys stay, but its policies stop applying to them within 5 seconds.${has_deny ? " This lifts a Deny, so they may be able to do more than now." : ""}`;
  if (await confirmByTyping({ title: "Delete a group", text, name, submit: "Delete", act: () => changeAccess("DELETE", groupUrl(name)) })) note(`The group ${name} is deleted`);
}
