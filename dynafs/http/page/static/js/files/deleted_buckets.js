/** The deleted buckets that an operator can bring back. */

import { call } from "../api.js";
import { h, redraw } from "../element.js";
import { choice, field, textInput } from "../fields.js";
import { moment, size } from "../format.js";
import { icon } from "../icons.js";
import { ask, noteFailure } from "../notes.js";
import { pastField } from "./history/controls.js";
import { restore } from "./history/restore.js";
import { emptyTrash } from "./history/trash.js";

/** @typedef {{bucket: string, id: string, created_unix_ms: number, deleted_unix_ms: number, trash_size_bytes: number}} DeletedBucket */

const HOUR_MS = 3600 * 1000;

/** A section that is loaded in the background, and hidden while none fits the filter. @param {HTMLInputElement} filter @param {string} namePattern @param {AbortSignal} signal */
export function deletedBuckets(filter, namePattern, signal) {
  const section = h("section", { class: "stack deleted-buckets", "aria-label": "Deleted buckets", hidden: true });
  /** @type {DeletedBucket[]} */
  let known = [];
  const draw = () => {
    const shown = known.filter((one) => one.bucket.toLowerCase().includes(filter.value.trim().toLowerCase()));
    section.hidden = !shown.length;
    redraw(section, h("h2", {}, "Deleted buckets"), h("ul", { class: "buckets" }, shown.map(card)));
  };
  const load = async () => {
    const buckets = [];
    let cursor = null;
    do {
      const page = await call("GET", "/v1/deleted-buckets", { query: { cursor }, signal });
      buckets.push(...page.buckets);
      cursor = page.cursor;
    } while (cursor);
    known = buckets;
    draw();
  };
  /** @param {DeletedBucket} one */
  const card = (one) => {
    /** @param {string} label @param {() => Promise<unknown>} act */
    const button = (label, act) => h("button", { "aria-label": `${label} ${one.bucket}`, onclick: () => act().catch(noteFailure).then(load).catch(noteFailure) }, `${label}…`);
    const facts = [`Deleted ${moment(one.deleted_unix_ms)}`, `${size(one.trash_size_bytes)} in its trash`].map((text) => h("span", { class: "soft" }, text));
    const actions = h("span", { class: "badges" }, button("Restore", () => restoreBucket(one, namePattern)), button("Empty trash", () => emptyTrash(one.bucket, "", one.id)));
    return h("li", { class: "bucket" }, icon("remove"), h("strong", {}, one.bucket), facts, actions);
  };
  filter.addEventListener("input", draw);
  load().catch(noteFailure);
  return section;
}

/** @param {DeletedBucket} deleted @param {string} pattern */
async function restoreBucket({ bucket, id, created_unix_ms, deleted_unix_ms }, pattern) {
  const name = textInput({ pattern, placeholder: bucket });
  const time = pastField(Math.max(created_unix_ms, deleted_unix_ms - HOUR_MS));
  const when = h("fieldset", { hidden: true, disabled: true }, field(`Time (${time.zone})`, time.input));
  const [all, past] = [true, false].map((checked) => h("input", { type: "radio", name: "objects", checked }));
  const kinds = h(
    "fieldset",
    { class: "choices", oninput: () => (when.hidden = when.disabled = !past.checked) },
    h("legend", {}, "Objects"),
    choice(all, "All that its trash holds", "Each comes back as its last version, also if it was deleted well before the bucket."),
    choice(past, "As they were at a time", "Choose one before the deleting began."),
  );
  const read = async () => {
    const objects = past.checked ? { at: new Date(time.read()).toISOString() } : { deleted_only: /** @type {const} */ (true) };
    const request = { path: "", bucket_id: id, to: name.value || undefined, ...objects };
    // The node judges the name and the time while they can still be corrected.
    await call("POST", `/v1/restores/${encodeURIComponent(bucket)}`, { json: { ...request, dry_run: true, limit: 1 } }).catch((error) => {
      error.message = error.message.replace(" with --to", "");
      throw error;
    });
    return request;
  };
  const hint = h("p", { class: "soft" }, "Without a name it gets its own, or a similar one if that is taken.");
  const request = await ask({ title: `Restore the bucket “${bucket}”`, content: [field("Name", name), hint, kinds, when], submit: "Preview", read });
  if (!request) return;
  await restore({ bucket, prefix: "" }, [request], { title: `Restore the bucket “${bucket}”?`, submit: "Restore" });
}
