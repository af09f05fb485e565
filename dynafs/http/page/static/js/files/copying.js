/** Asking where objects and folders are copied to, within a bucket or to another one. */

import { hasStatus } from "../api.js";
import { h } from "../element.js";
import { editable, field, textInput } from "../fields.js";
import { counted } from "../format.js";
import { ask } from "../notes.js";
import { freePath, fileAt } from "./places.js";
import { refusal, refuseFolderName, relocate, routesTo } from "./relocating.js";

/** @param {string} bucket @param {string} prefix of the folder that is shown @param {Entry[]} entries */
export async function copyEntries(bucket, prefix, entries) {
  const only = entries.length === 1 ? entries[0] : null;
  const bucketInput = textInput({ value: bucket, required: true });
  const path = editable(only ? freePath(only.path.replace(/\/$/, ""), new Set()) : prefix, { autofocus: true });
  const read = async () => {
    const toBucket = bucketInput.value.trim();
    // A leading slash is a habit, unless this folder's own path has one.
    const wanted = prefix.startsWith("/") ? path.read() : path.read().replace(/^\/+/, "");
    const routes = routesTo(entries, wanted);
    if (toBucket === bucket && routes.some((one) => one.to === one.path)) throw refusal("A copy would replace an original. Choose another path.");
    await checkDestination(toBucket, routes[0].to.replace(/[^/]*\/?$/, ""));
    await refuseFolderName(toBucket, routes, wanted);
    return { toBucket, routes };
  };
  const content = [
    field("To bucket", bucketInput),
    field(only ? "To path" : "To folder", path.input),
    h("p", { class: "soft" }, only && "A path that ends with “/” keeps the name. ", "You are asked before anything is replaced."),
  ];
  const plan = await ask({ title: `Copy ${only ? only.name : counted(entries.length, "entry", "entries")}`, content, submit: "Copy", read });
  if (plan) await relocate(bucket, plan.toBucket, plan.routes, false);
}

/** A copy to a misspelled bucket would create it. @param {string} bucket @param {string} folder */
async function checkDestination(bucket, folder) {
  if (/^\.*$/.test(bucket)) throw refusal("Name a bucket.");
  try {
    await fileAt(bucket, folder);
  } catch (error) {
    if (hasStatus(error, 404)) throw refusal(`There is no bucket “${bucket}”.`);
    if (hasStatus(error, 403)) throw refusal(`Your key may not list ${bucket}/${folder}, so it cannot tell what a copy would replace.`);
    throw error;
  }
}
