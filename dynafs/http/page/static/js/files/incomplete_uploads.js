/** A bucket's incomplete multipart uploads: what they take, and aborting them. */

import { ApiError, call, hasStatus } from "../api.js";
import { fill, h } from "../element.js";
import { field, textInput } from "../fields.js";
import { counted, duration, size } from "../format.js";
import { ask, note, noteFailure } from "../notes.js";
import { operation } from "../operations/operate.js";

/** @typedef {{id: string, path: string, parts: number, size_bytes: number, age_s: number, idle_s: number}} Upload */
/** @typedef {{uploads: Upload[], cursor: string | null}} UploadPage */

/** An upload that got a part more recently may be in progress; as in `dynafs uploads`. */
const ACTIVE_S = 3600;
const IDLE_CHOICES = { "Any time": 0, "An hour or more": ACTIVE_S, "A day or more": 24 * 3600 };

/** @typedef {{bucket: string, due: Upload[], idleS: number}} Job */

const startAborting = operation("abort", { done: "aborted", prepare, left });

/** @param {UploadPage} first @returns {string[]} */
export function uploadsInLines({ uploads, cursor }) {
  if (cursor) return [`At least ${amount(uploads)}`];
  return [uploads.length ? amount(uploads) : "None"];
}

/** Show the uploads in a dialog; resolves when it is closed. @param {string} bucket */
export async function showUploads(bucket) {
  const list = h("div", { class: "incomplete-uploads stack" });
  const refresh = () => draw().catch(noteFailure);
  const prefix = textInput({ oninput: refresh });
  const idle = h("select", { onchange: refresh }, Object.entries(IDLE_CHOICES).map(([text, value]) => h("option", { value: String(value) }, text)));
  const chosen = () => pagesOf(bucket, prefix.value, Number(idle.value));
  const abort = (/** @type {Upload[]} */ uploads) => confirmAbort(bucket, uploads).catch(noteFailure).then(refresh);
  let latest = chosen();
  const draw = async (pages = chosen(), shown = /** @type {Upload[]} */ ([])) => {
    latest = pages;
    const { value: page } = await pages.next();
    if (!page || pages !== latest) return;
    shown.push(...page.uploads);
    const more = page.cursor && h("button", { type: "button", onclick: () => draw(pages, shown).catch(noteFailure) }, "Show more");
    fill(list, shown.length ? table(shown, abort) : h("p", {}, "No incomplete uploads"), more);
  };
  const read = async () => {
    const all = [];
    for await (const page of chosen()) all.push(...page.uploads);
    if (!all.length) throw new ApiError("There is nothing to abort.", 0, "not_found");
    await abort(all);
  };
  await draw();
  const content = [h("p", { class: "soft" }, "Their parts take space for up to 7 days."), field("Path begins with", prefix), field("Idle for", idle), list];
  await ask({ title: `Incomplete uploads in “${bucket}”`, content, submit: "Abort these…", isDanger: true, staysOpen: true, read });
}

/** Only the last page can be empty. @param {string} bucket @param {string} prefix @param {number} idleS @returns {AsyncGenerator<UploadPage, void>} */
async function* pagesOf(bucket, prefix, idleS) {
  /** @type {string | null} */
  let cursor = null;
  do {
    /** @type {UploadPage} */
    const page = await call("GET", `/v1/buckets/${encodeURIComponent(bucket)}/uploads`, { query: { prefix, cursor } });
    const uploads = page.uploads.filter((one) => one.idle_s >= idleS);
    cursor = page.cursor;
    if (uploads.length || !cursor) yield { uploads, cursor };
  } while (cursor);
}

/** @param {Upload[]} uploads @param {(uploads: Upload[]) => unknown} abort */
function table(uploads, abort) {
  const titles = ["Size", "Age", "Idle"].map((text) => h("th", { scope: "col", class: "number" }, text));
  const rows = uploads.map((one) => {
    const facts = [size(one.size_bytes), duration(one.age_s), duration(one.idle_s)].map((text) => h("td", { class: "number" }, text));
    const button = h("button", { type: "button", "aria-label": `Abort ${one.path}`, onclick: () => abort([one]) }, "Abort…");
    return h("tr", {}, h("th", { scope: "row" }, one.path), facts, h("td", { class: "number" }, button));
  });
  const head = h("tr", {}, h("th", { scope: "col" }, "Object"), titles, h("td", {}));
  return h("div", { class: "scroll" }, h("table", { class: "table" }, h("thead", {}, head), h("tbody", {}, rows)));
}

/** Uploads that may be in progress are aborted only if a box is ticked. @param {string} bucket @param {Upload[]} uploads */
async function confirmAbort(bucket, uploads) {
  const active = uploads.filter((one) => one.idle_s < ACTIVE_S);
  const force = h("input", { type: "checkbox" });
  const warning = h("label", {}, force, ` Also abort ${amount(active)} that may be in progress: active in the last hour`);
  const read = () => {
    const idleS = force.checked ? 0 : ACTIVE_S;
    const due = uploads.filter((one) => one.idle_s >= idleS);
    if (!due.length) throw new ApiError("Tick the box to abort what may be in progress.", 0, "not_confirmed");
    return { bucket, due, idleS };
  };
  const content = [h("p", {}, "The parts are deleted, and clients cannot resume."), ...(active.length ? [warning] : [])];
  const job = await ask({ title: `Abort ${amount(uploads)}?`, content, submit: "Abort", isDanger: true, read });
  if (job) await startAborting({ title: `Aborting ${counted(job.due.length, "upload")} in ${bucket}`, names: [], job });
}

/** @param {Job} job @returns {import("../operations/operate.js").Work} */
function prepare({ due, idleS }) {
  /** @type {Upload[]} */
  const aborted = [];
  const abort = async (/** @type {Upload} */ one) => ((await abortIdle(one, idleS)) && aborted.push(one) ? "" : "It has ended or resumed.");
  return { perform: (run) => run.each(due, abort), conclude: () => note(`Aborted ${amount(aborted)}`) };
}

/** @param {Job} job */
async function* left({ bucket, due, idleS }) {
  const ids = new Set(due.map((one) => one.id));
  for await (const { uploads } of pagesOf(bucket, "", idleS)) yield uploads.filter((one) => ids.has(one.id));
}

/** @param {Upload} upload @param {number} idleS @returns {Promise<boolean>} false if it has ended or resumed since it was listed */
async function abortIdle({ id }, idleS) {
  try {
    await call("DELETE", `/v1/uploads/${id}`, { query: { idle_s: String(idleS) } });
    return true;
  } catch (error) {
    if (hasStatus(error, 404, 409)) return false;
    throw error;
  }
}

/** @param {Upload[]} uploads */
function amount(uploads) {
  return `${counted(uploads.length, "upload")} (${size(uploads.reduce((sum, one) => sum + one.size_bytes, 0))})`;
}
