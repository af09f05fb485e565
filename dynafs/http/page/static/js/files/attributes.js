/** The type and metadata of a file, and changing them. No contents move. */

import { changedMeanwhile } from "../api.js";
import { h } from "../element.js";
import { ask, note } from "../notes.js";
import { refuseConflicts } from "../operations/journal.js";
import { pairEditor } from "./pairs.js";
import { copyToPlace } from "./places.js";
import { writtenSince } from "./unchanged.js";

/** @type {PairKind} */
const METADATA = { name: "Name", example: ["author", "Ada"], add: "Add an entry", remove: "Remove this entry", pattern: "[0-9A-Za-z!#$%&'*+.^_`\\|~\\-]+" };

/** @param {string} bucket @param {Entry} entry @param {() => void} onchanged */
export async function editAttributes(bucket, entry, onchanged) {
  const type = h("input", { value: entry.content_type, required: true, maxlength: 256, autocomplete: "off", spellcheck: "false", autofocus: true });
  const metadata = pairEditor(METADATA, entry.metadata);
  const read = async () => {
    refuseConflicts([`${bucket}/${entry.path}`]);
    const target = { from_bucket: bucket, from_path: entry.path, to_bucket: bucket, to_path: entry.path };
    const json = { ...target, content_type: type.value, metadata: metadata.read() };
    if (!(await writtenSince(bucket, [entry])).length && (await copyToPlace(json, entry.etag))) return true;
    onchanged();
    throw changedMeanwhile("this object");
  };
  const content = [
    h("label", { class: "field" }, h("span", {}, "Type"), type),
    h("fieldset", {}, h("legend", {}, "Metadata"), metadata.elements),
  ];
  if (!(await ask({ title: `Edit ${entry.name}`, content, submit: "Save", read }))) return;
  note("Saved");
  onchanged();
}
