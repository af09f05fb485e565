/** The part of a form that gives rights to a key or role. */

import { rightBoxes, scopeOf } from "../access/grants.js";
import { ApiError } from "../api.js";
import { h } from "../element.js";
import { field, textInput } from "../fields.js";

const CLUSTER_RIGHTS = [
  ["inspect", "See nodes, jobs and metrics"],
  ["operate", "Change the ring, nodes and keys"],
];

/** Fields for a bucket and a folder, and boxes for the rights there. */
export function rightsFields() {
  const rights = rightBoxes();
  // No box is ticked while there is no bucket for it to apply to.
  const usual = /** @type {HTMLInputElement} */ (rights.content[0].querySelector(":checked"));
  usual.checked = false;
  let isChosen = false;
  rights.content[0].addEventListener("input", () => (isChosen = true));
  const suggest = () => (usual.checked = isChosen ? usual.checked : Boolean(bucket.value));
  const bucket = textInput({ placeholder: "photos, team-* or *", oninput: suggest, pattern: "[A-Za-z0-9][A-Za-z0-9._\\-]{0,62}\\*?|\\*" });
  const literal = h("p", { class: "attention", hidden: true }, "A folder's name is literal, and covers its subfolders. Wildcards and variables need a policy.");
  const oninput = () => {
    rights.limitTo(folder.value);
    literal.hidden = !/[*?]|\$\{/.test(folder.value);
  };
  const folder = textInput({ placeholder: "e.g. 2026/lake", oninput });
  const cluster = CLUSTER_RIGHTS.map(([right, text]) => h("label", { class: "box" }, h("input", { type: "checkbox", value: right }), text));
  const ofCluster = () => cluster.map((box) => /** @type {HTMLInputElement} */ (box.firstElementChild)).filter((box) => box.checked).map((box) => box.value);
  const content = [
    h("div", { class: "side-by-side" }, field("Bucket", bucket), field("Folder (optional)", folder)),
    literal,
    ...rights.content,
    h("fieldset", { class: "boxes" }, h("legend", {}, "Permissions in the cluster"), cluster),
  ];
  const read = () => {
    if (folder.value && !bucket.value) throw new ApiError("Name the folder's bucket.", 0, "request_invalid");
    if (!bucket.value && rights.read().length) throw new ApiError("Name the bucket for the ticked permissions, or * for all buckets.", 0, "request_invalid");
    if (bucket.value && !rights.read().length) throw new ApiError("Choose at least one permission.", 0, "request_invalid");
    return { scope: scopeOf(bucket.value, folder.value.replace(/^\/(?=.)/, "")), rights: rights.read(), cluster: ofCluster() };
  };
  return { content, read };
}
