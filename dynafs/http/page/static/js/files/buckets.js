/** All buckets, and making one. */

import { accessAt, mayDo } from "../access/allowed.js";
import { publicInWords } from "../access/public.js";
import { ApiError, call } from "../api.js";
import { fill, h, setTitle } from "../element.js";
import { s3Footer, uploadExample } from "../endpoints.js";
import { choice } from "../fields.js";
import { count, counted, size } from "../format.js";
import { icon } from "../icons.js";
import { ask, note, noteFailure } from "../notes.js";
import { refuseConflicts } from "../operations/journal.js";
import { folderAddress, go } from "../router.js";
import { mayUse } from "../session.js";
import { deletedBuckets } from "./deleted_buckets.js";
import { period } from "./history/wording.js";
import { isImporting, showImport } from "./importing.js";

const NAME_PATTERN = "[A-Za-z0-9][A-Za-z0-9._\\-]{0,62}";
const S3_NAMES = /** @type {HTMLMetaElement} */ (document.querySelector("meta[name=s3-names]"));

/** @typedef {{r: number, w: number, chunk_size_bytes: number, consistency: string, conflict: string}} Policy */
/** @typedef {{files_max: number | null, size_bytes_max: number | null}} Quota */
/**
 * @typedef {{bucket: string, policy: Policy, quota: Quota, quota_counts_uploads?: boolean, files: number | null, size_bytes: number | null, public: string[] | null, versioning?: string, object_lock?: boolean,
 *   has_deny?: boolean, has_public_policy?: boolean, has_public_folders?: boolean, has_public_files?: boolean,
 *   tolerance?: {n: number, reads: number, writes: number, w_min: number}}} Bucket
 */

/** @param {Context} context */
export async function showBuckets(context) {
  const { view, session, signal } = context;
  setTitle("Objects");
  const mayMake = mayDo("s3:CreateBucket");
  const add = mayMake && h("button", { class: "primary", onclick: () => makeBucket() }, icon("add"), "New bucket");
  const body = h("div", { class: "view-body" });
  const filter = h("input", { type: "search", placeholder: "Filter buckets", "aria-label": "Filter buckets", spellcheck: "false", hidden: true });
  fill(view, h("header", { class: "view-head" }, h("h1", { class: "grow" }, "Objects"), filter, add), body, s3Footer());
  try {
    const buckets = await allBuckets(signal);
    fill(body, buckets.length ? bucketList(buckets, filter, signal) : noBuckets(mayMake), mayUse(session, "trash") && deletedBuckets(filter, NAME_PATTERN, signal));
  } catch (error) {
    if (isImporting(error)) showImport(context, error);
    else noteFailure(error);
  }
}

/** The cards of the buckets whose names contain what the filter has. @param {Bucket[]} buckets @param {HTMLInputElement} filter @param {AbortSignal} signal */
function bucketList(buckets, filter, signal) {
  const cards = buckets.map((one) => bucketCard(one, signal));
  const status = h("p", { class: "soft", role: "status" });
  filter.hidden = false;
  filter.addEventListener("input", () => {
    const wanted = filter.value.trim();
    cards.forEach((card, i) => (card.hidden = !buckets[i].bucket.toLowerCase().includes(wanted.toLowerCase())));
    fill(status, cards.every((card) => card.hidden) && `No bucket has “${wanted}” in its name.`);
  });
  /** @param {KeyboardEvent} event */
  const onKey = (event) => {
    if (event.key !== "/" || /** @type {Element} */ (event.target).closest("input, dialog")) return;
    event.preventDefault();
    filter.focus();
  };
  document.addEventListener("keydown", onKey, { signal });
  return [h("ul", { class: "buckets" }, cards), status];
}

/** @param {AbortSignal} signal @returns {Promise<Bucket[]>} */
async function allBuckets(signal) {
  /** @type {Bucket[]} */
  const buckets = [];
  let cursor = null;
  do {
    const page = await call("GET", "/v1/buckets", { query: { cursor }, signal });
    buckets.push(...page.buckets);
    cursor = page.cursor;
  } while (cursor);
  return buckets;
}

/** @param {Bucket} one @param {AbortSignal} signal @returns {HTMLElement} */
function bucketCard(one, signal) {
  const rules = [policyInWords(one.policy), versioningInWords(one)].filter(Boolean).join(" · ");
  const facts = [contentsInWords(one), rules].map((text) => h("span", { class: "soft" }, text));
  // Nodes also withhold the size from a key that may not read the whole bucket.
  if (one.files === null) void accessAt(one.bucket, "", signal).then(({ mayWatch }) => fill(facts[0], mayWatch ? "Size unknown: nodes are down" : "Limited access"));
  const badges = publicInWords(one).map((text) => h("span", { class: "tag attention public" }, text));
  const link = h("a", { href: folderAddress(one.bucket), class: "bucket" }, icon("bucket"), h("strong", {}, one.bucket), facts, badges.length > 0 && h("span", { class: "badges" }, badges));
  return h("li", {}, link);
}

/** @param {Bucket} bucket @returns {string} like "3 files · 1.2 MiB of 5.0 GiB" */
export function contentsInWords({ files, size_bytes: bytes, quota, versioning = "off" }) {
  if (files === null || bytes === null) return "Size unknown";
  const most = { files: quota.files_max, bytes: quota.size_bytes_max };
  const unit = versioning === "off" ? "object" : "version";
  const number = most.files === null ? counted(files, unit) : `${count(files)} of ${counted(most.files, unit)}`;
  return `${number} · ${size(bytes)}${most.bytes === null ? "" : ` of ${size(most.bytes)}`}`;
}

/** @param {Bucket} bucket @returns {string} */
function versioningInWords({ versioning, object_lock }) {
  if (versioning === "enabled") return object_lock ? "Object Lock" : "Versioned";
  return versioning === "suspended" ? "Versioning suspended" : "";
}

/** @param {Policy} policy @returns {string} */
export function policyInWords(policy) {
  if (policy.consistency === "strong") return "Strong consistency";
  const conflict = policy.conflict === "keep-both" ? "keeps both versions" : "last writer wins";
  return `Available · ${conflict}`;
}

/** @param {boolean} mayMake */
function noBuckets(mayMake) {
  if (!mayMake) return h("div", { class: "empty" }, icon("bucket"), h("h2", {}, "There is no bucket that your key may list"));
  return h(
    "div",
    { class: "empty" },
    icon("bucket"),
    h("h2", {}, "No objects yet"),
    h("p", {}, "Objects live in buckets. Make one here, or store a first object and its bucket is made with it:"),
    uploadExample("/v1/files/demo/photo.jpg"),
  );
}

/** Ask for a bucket's name and policy, make it and go there. @param {string} [wanted] its name, if that is clear */
export async function makeBucket(wanted = "") {
  const name = h("input", { value: wanted, required: true, pattern: NAME_PATTERN, autocomplete: "off", spellcheck: "false", autofocus: true });
  /** @param {string} value @param {string} title @param {string} text @param {boolean} [checked] */
  const option = (value, title, text, checked = false) => choice(h("input", { type: "radio", name: "kind", value, checked }), title, text);
  const kinds = h(
    "fieldset",
    { class: "choices" },
    h("legend", {}, "When nodes are down"),
    option("strong", "Strong consistency", "Every read returns the latest object. Most nodes that store an object must be up.", true),
    option("available", "Always writable", "Works with the nodes that are up. Of two changes at the same time, the later wins."),
    option("keep-both", "Always writable, keeps both versions", "As above, but both changes stay until you choose one."),
  );
  const hint = h("span", { class: "soft" }, "1 to 63 letters, digits, dots, dashes or underscores");
  const made = await ask({
    title: "New bucket",
    content: [h("label", { class: "field" }, h("span", {}, "Name"), name, hint), nameWarning(name), kinds],
    submit: "Make bucket",
    read: async () => {
      const kind = /** @type {HTMLInputElement} */ (kinds.querySelector("input:checked")).value;
      const conflict = kind === "keep-both" ? kind : "last-writer-wins";
      const json = { consistency: kind === "strong" ? "strong" : "available", conflict };
      await call("PUT", `/v1/buckets/${encodeURIComponent(name.value)}`, { json, headers: { "If-None-Match": "*" } });
      return name.value;
    },
  });
  if (made) go(folderAddress(made));
}

/** A line that warns while a field has a valid name that S3 refuses. @param {HTMLInputElement} name */
function nameWarning(name) {
  const line = h("p", { class: "attention", role: "status" });
  const allowed = new RegExp(`^(?:${S3_NAMES.content})$`);
  const update = () => fill(line, name.validity.valid && !allowed.test(name.value) ? `${S3_NAMES.dataset.warning}.` : "");
  name.addEventListener("input", update);
  update();
  return line;
}

/** Delete a bucket after a question. Nodes refuse that for one with files. @param {string} name @param {boolean} isVersioned @param {number} trash_s */
export async function deleteBucket(name, isVersioned, trash_s) {
  const [contents, remedy] = isVersioned ? ["objects or versions", "Delete all objects, then purge them under “Show deleted”."] : ["objects", "Delete them first."];
  const text = `Only an empty bucket can be deleted${isVersioned ? ": old versions and delete markers count too" : ""}. Access keys keep their permissions for a new bucket of this name; it is not public.`;
  const content = [h("p", {}, text), ...(trash_s ? [h("p", {}, `For up to ${period(trash_s)}, an operator can bring it back with what its trash holds.`)] : [])];
  const remove = async () => {
    refuseConflicts([`${name}/`]);
    try {
      await call("DELETE", `/v1/buckets/${encodeURIComponent(name)}`);
    } catch (error) {
      throw error instanceof ApiError && error.code === "bucket_not_empty" ? new ApiError(`The bucket still has ${contents}, such as “${error.evidence.path}”. ${remedy}`, 409, error.code) : error;
    }
    return true;
  };
  if (!(await ask({ title: `Delete the bucket “${name}”?`, content, submit: "Delete bucket", isDanger: true, read: remove }))) return;
  note(`Bucket ${name} is deleted`);
  go("/ui/files/");
}
