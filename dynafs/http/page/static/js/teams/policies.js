/** Named policies, and who has them. */

import { mayManageKeys } from "../access/allowed.js";
import { PolicyEditor } from "../access/policy_editor.js";
import { call, readForEditing } from "../api.js";
import { h } from "../element.js";
import { field, textInput } from "../fields.js";
import { filteredList, itemRow, rowButtons, showList } from "../keys/list_view.js";
import { changeAccess } from "../keys/lockout.js";
import { ask, confirmByTyping, note } from "../notes.js";
import { chips } from "./names.js";

/** @typedef {{name: string, rules: string, is_built_in: boolean, key_ids: string[], groups: string[]}} NamedPolicy */

/** @param {string} name */
const policyUrl = (name) => `/v1/named-policies/${encodeURIComponent(name)}`;

/** @param {Context} context */
export function showPolicies(context) {
  const load = async (/** @type {Draw} */ draw) => {
    /** @type {{policies: NamedPolicy[]}} */
    const { policies } = await call("GET", "/v1/named-policies", { signal: context.signal });
    return policies.map((policy) => ({ words: [policy.name, ...policy.groups, ...policy.key_ids], row: () => policyRow(policy, draw) }));
  };
  return showList(context, "Policies", filteredList("Filter policies", load, null), "New policy", makePolicy);
}

/** @param {NamedPolicy} policy @param {Draw} draw */
function policyRow({ name, rules, is_built_in, key_ids, groups }, draw) {
  const button = rowButtons(name, draw);
  const facts = [is_built_in && "Built in", rules === "minio" && "MinIO's rules", !key_ids.length && !groups.length && "Not attached"];
  const what = [h("strong", {}, name), h("span", { class: "facts soft" }, facts.map((fact) => fact && h("span", {}, fact)))];
  const removal = is_built_in || !mayManageKeys() ? h("span", { class: "no-button" }) : button("", "remove", () => remove(name), "Delete");
  return itemRow(name, what, [...chips("group", groups), ...chips("key", key_ids)], [mayManageKeys() && button("Edit", "edit", () => editPolicy(name), "Edit")], removal);
}

function makePolicy() {
  const name = textInput({ required: true, autofocus: true });
  const editor = new PolicyEditor("", { holder: { named: "" }, isRequired: true });
  const read = () => editor.save((policy) => call("PUT", policyUrl(name.value), { json: { policy }, headers: { "If-None-Match": "*" } }), "there is a policy with this name already.");
  return ask({ title: "New policy", content: [field("Name", name), editor.element], submit: "Save policy", hasChanges: () => editor.isChanged, read });
}

/** @param {string} name */
async function editPolicy(name) {
  const { value, headers } = await readForEditing(policyUrl(name));
  const editor = new PolicyEditor(value.policy, { holder: { named: name }, rules: value.rules, isRequired: true });
  const text = h("p", { class: "soft" }, "A change applies to all who have the policy within 5 seconds.");
  const read = () => editor.isChanged && editor.save((policy) => changeAccess("PUT", policyUrl(name), { json: { policy }, headers }));
  if (await ask({ title: `Policy “${name}”`, content: [text, editor.element], submit: "Save policy", hasChanges: () => editor.isChanged, read })) note("Policy saved");
}

/** @param {string} name */
async function remove(name) {
  const text = "Its text is removed permanently. A policy that a key or a group still has cannot be deleted.";
  if (await confirmByTyping({ title: "Delete a policy", text, name, submit: "Delete", act: () => call("DELETE", policyUrl(name)) })) note(`The policy ${name} is deleted`);
}
