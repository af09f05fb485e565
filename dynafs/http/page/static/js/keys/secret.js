/** The one time that a secret is shown. */

import { nameOf } from "../access/grants.js";
import { sentence } from "../api.js";
import { h } from "../element.js";
import { copyField, linkTo, s3Fields } from "../endpoints.js";

/** @param {string} kind "key" or "account" */
export const lostSecret = (kind) => `The ${kind} may have been made, with a secret that nobody has seen. Cancel, and if the list has it, replace its secret or revoke it.`;

/** @param {{key: Key, secret: string}} made */
export function secretDialog({ key, secret }) {
  const content = [
    h("p", {}, "This is the only time that the secret is shown. Keep it in a safe place."),
    ...(key.notes ?? []).map((text) => h("p", { class: "attention" }, sentence(text))),
    copyField("Access key id", key.id),
    copyField("Secret access key", secret),
    ...s3Fields(),
    copyField("For the dynafs command", `export DYNAFS_URL='${linkTo("")}' DYNAFS_TOKEN=${key.id}.${secret}`),
  ];
  return { title: `Key ${nameOf(key)}`, content };
}
