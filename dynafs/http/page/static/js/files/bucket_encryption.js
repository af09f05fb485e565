/** Whether a bucket encrypts new objects: its summary and its form. */

import { call } from "../api.js";
import { h } from "../element.js";
import { choice } from "../fields.js";
import { ask, note } from "../notes.js";

const EXISTING = "Objects that were stored before stay as they are.";

/** @param {{is_on: boolean, is_for_all: boolean}} encryption */
export function encryptionInLines({ is_on, is_for_all }) {
  if (!is_on) return ["Off: new objects are not encrypted by default"];
  return [`On${is_for_all ? " for all buckets" : ""}: new objects are encrypted with the cluster's key (SSE-S3)`, EXISTING];
}

/** @param {string} bucket */
export async function editEncryption(bucket) {
  const address = `/v1/buckets/${encodeURIComponent(bucket)}/encryption`;
  const { is_on, is_for_all } = await call("GET", address);
  const title = `Encryption of “${bucket}”`;
  if (is_for_all) {
    const content = [h("p", {}, "The cluster encrypts new objects in all buckets, and a bucket cannot opt out.")];
    await ask({ title, content, submit: "Close", isResult: true, read: () => true });
    return;
  }
  const box = h("input", { type: "checkbox", checked: is_on });
  const content = [
    choice(box, "Encrypt new objects", EXISTING),
    h("p", { class: "soft" }, "This needs a master key and ", h("code", {}, "dynafs encryption on"), ". Saving takes about five seconds, until all nodes follow."),
  ];
  const read = () => box.checked !== is_on && call("PUT", address, { json: { is_on: box.checked } });
  if (await ask({ title, content, submit: "Save", read })) note("Encryption saved");
}
