/** How a file is encrypted, and whether the console can read it. */

import { h } from "../element.js";
import { icon } from "../icons.js";

/** @typedef {{headers?: Record<string, string>}} Described */

export const NEEDS_KEY = "Only an S3 client with the customer key can read this object.";

/** @param {Described} file */
const kindOf = (file) => file.headers?.["X-Dynafs-Encryption"];

/** @param {Described} file */
export const needsKey = (file) => kindOf(file) === "SSE-C";

/** @param {Described} file @returns {string} empty for a plain file */
export function encryptionInWords(file) {
  if (!kindOf(file)) return "";
  return `Encrypted with ${needsKey(file) ? "a customer key" : "the cluster's key"} (${kindOf(file)})`;
}

/** The mark in a folder's row. @param {Described} file */
export function encryptionMark(file) {
  const words = encryptionInWords(file);
  return words !== "" && h("i", { class: "encrypted", role: "img", title: words, "aria-label": words }, icon("keys"));
}

/** @param {Described} file */
export function encryptionNote(file) {
  const words = encryptionInWords(file);
  return words !== "" && h("p", { class: "soft" }, `${words}. `, needsKey(file) && NEEDS_KEY);
}
