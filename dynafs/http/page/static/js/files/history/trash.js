/** A bucket's trash as a setting: what it holds, how long it keeps versions, and emptying it. */

import { ApiError, call } from "../../api.js";
import { h } from "../../element.js";
import { choice, editable, field, select } from "../../fields.js";
import { counted, moment, size } from "../../format.js";
import { ask, confirmByTyping, note } from "../../notes.js";
import { refuseConflicts } from "../../operations/journal.js";
import { trashUrl } from "./requests.js";
import { UNITS_S, period, unitOf } from "./wording.js";

/**
 * @typedef {{keep_s: number, is_default: boolean, default_keep_s: number, size_bytes: number | null, limit_bytes: number | null,
 *   complete_since_unix_ms: number | null, shortened_by: string, awaits_upgrade: boolean}} Trash
 */

const KEEP_S_MAX = 3650 * UNITS_S.day;
/** @type {Record<string, string>} */
const REASONS = {
  disk: "a disk was filling up",
  limit: "it has reached its limit, and dropped the versions that lived shortest",
  emptied: "an operator has emptied it, or a part of it",
  new: "it was off or shorter before",
};

/** @param {Trash} trash @returns {(string | HTMLElement)[]} */
export function trashInLines({ keep_s, is_default, size_bytes, limit_bytes, complete_since_unix_ms, shortened_by, awaits_upgrade }) {
  if (awaits_upgrade) return ["Off until the cluster's upgrade is finished"];
  const origin = is_default ? " (default)" : "";
  if (!keep_s) return [`Off${origin}: deletes and overwrites are final, except with versioning`];
  const complete = `Complete since ${moment(complete_since_unix_ms ?? 0)}`;
  return [
    `Keeps deleted and overwritten objects for ${period(keep_s)}${origin}`,
    size_bytes === null ? "Size unknown: nodes are down" : `It holds ${size(size_bytes)} of at most ${size(limit_bytes ?? 0)}`,
    shortened_by ? h("span", { class: "attention" }, `${complete}, because ${REASONS[shortened_by] ?? shortened_by}`) : complete,
  ];
}

/** @param {string} bucket @param {boolean} isOperator */
export async function editTrash(bucket, isOperator) {
  /** @type {Trash} */
  const saved = await call("GET", trashUrl(bucket));
  const form = keepForm(saved);
  const read = async () => {
    const keep_s = form.read();
    const after_s = keep_s ?? saved.default_keep_s;
    // If someone lengthens it meanwhile, nobody has agreed to a loss.
    const may_shorten = after_s < saved.keep_s;
    const act = () => call("PUT", trashUrl(bucket), { json: { keep_s, may_shorten } });
    if (!may_shorten) return act();
    if (!isOperator) throw new ApiError("Only operators may shorten the time, or turn the trash off.", 0, "forbidden");
    const text = after_s ? `What has been in the trash for more than ${period(after_s)} is erased permanently.` : "All that the trash holds is erased permanently, and later deletes and overwrites are not kept.";
    if (await confirmByTyping({ title: "This cannot be undone", text, name: bucket, submit: "Confirm", act })) return true;
    throw new ApiError("Not confirmed.", 0, "not_confirmed");
  };
  if (await ask({ title: `Trash of “${bucket}”`, content: [form.element], submit: "Save", read })) note("Trash saved");
}

/** @param {Trash} saved */
function keepForm({ keep_s, is_default, default_keep_s }) {
  const chosen = is_default ? "default" : keep_s ? "own" : "off";
  const shown_s = keep_s || default_keep_s || UNITS_S.day;
  const amount = h("input", { type: "number", min: 1, required: true, value: shown_s / UNITS_S[unitOf(shown_s)] });
  const unit = select(Object.fromEntries(Object.keys(UNITS_S).map((one) => [one, `${one}s`])), unitOf(shown_s));
  const own = h("fieldset", { class: "side-by-side" }, field("Time", amount), field("Unit", unit));
  /** @param {string} value @param {string} title @param {string} text */
  const option = (value, title, text) => choice(h("input", { type: "radio", name: "keep", value, checked: value === chosen }), title, text);
  const kinds = h(
    "fieldset",
    { class: "choices" },
    h("legend", {}, "Keep deleted and overwritten objects"),
    option("default", `Default: ${default_keep_s ? period(default_keep_s) : "off"}`, "It follows the setting of the nodes."),
    option("own", "For another time", "A full disk or the trash's limit can shorten it."),
    option("off", "Off", "Deletes and overwrites are final, except with versioning."),
  );
  const kind = () => /** @type {HTMLInputElement} */ (kinds.querySelector("input:checked")).value;
  const update = () => {
    own.hidden = own.disabled = kind() !== "own";
    amount.max = String(KEEP_S_MAX / UNITS_S[unit.value]);
  };
  update();
  const read = () => (kind() === "own" ? amount.valueAsNumber * UNITS_S[unit.value] : kind() === "off" ? 0 : null);
  return { element: h("div", { class: "stack", oninput: update }, kinds, own), read };
}

/** Ask for a path, and erase it from the trash. @param {string} bucket */
export async function askToEmpty(bucket) {
  const path = editable("", { placeholder: "Everything", autofocus: true });
  const content = [field("Object or folder", path.input), h("p", { class: "soft" }, "The next step shows how much that is.")];
  const wanted = await ask({ title: `Empty the trash of “${bucket}”`, content, submit: "Next", read: () => ({ path: path.read() }) });
  if (wanted) await emptyTrash(bucket, wanted.path);
}

/** @param {string} bucket @param {string} path "" for everything @param {string} [bucket_id] of a deleted bucket */
export async function emptyTrash(bucket, path, bucket_id) {
  const request = (/** @type {boolean} */ dry_run) => call("POST", `${trashUrl(bucket)}/empty`, { query: { bucket_id }, json: { path, dry_run } });
  const found = await request(true);
  const of = path && ` of “${path}”${path.endsWith("/") ? "" : ` and “${path}/”`}`;
  const text = `This permanently erases ${amountOf(found)}${of} from the trash. Nobody can bring them back.`;
  const act = async () => {
    refuseConflicts([`${bucket}/${path}`, `${bucket}/${path}/`]);
    const done = await request(false);
    note(`Erased ${amountOf(done)}`);
    if (done.versions_left) note(`${counted(done.versions_left, "version")} cannot be erased before the future date that a wrong clock has given to them.`, { isFailure: true, lasts_ms: 12000 });
  };
  await confirmByTyping({ title: "Erase permanently?", text, name: bucket, submit: "Erase", act });
}

/** @param {{versions: number, size_bytes: number, is_count_complete: boolean}} found */
function amountOf({ versions, size_bytes, is_count_complete }) {
  return `${is_count_complete ? "" : "at least "}${counted(versions, "version")} (${size(size_bytes)})`;
}
