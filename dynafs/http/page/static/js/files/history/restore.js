/** Restoring a folder: the choice of what goes back, a dry run, its summary, the restore, its result. */

import { keyNames } from "../../activity/changes.js";
import { ApiError, call, sentence } from "../../api.js";
import { h } from "../../element.js";
import { choice, field, textInput } from "../../fields.js";
import { counted, moment } from "../../format.js";
import { ask } from "../../notes.js";
import { refuseConflicts } from "../../operations/journal.js";
import { operation } from "../../operations/operate.js";
import { atOnce } from "../../operations/run.js";
import { Tally } from "../../operations/tally.js";
import { lookUp } from "../../progress.js";
import { withRetries } from "../../retries.js";
import { currentRoute, folderAddress, go } from "../../router.js";
import { outermost, titleOf } from "../changes.js";
import { fate } from "./wording.js";

/** @typedef {{deleted_only?: true, by_key?: string}} Selection the changes to undo; by default all */
/** @typedef {Selection & {path: string, at?: string, limit?: number, started_unix_ms?: number, bucket_id?: string, to?: string}} Request the limit 1 selects one object; the id names a deleted bucket */
/** @typedef {{bucket: string, prefix: string, requests: Request[], total: number, startedMs: number}} Job startedMs: by the node, before the first change */

/** Files per request: few enough that progress moves and Stop takes effect soon. */
const PAGE_SIZE = 200;
const LEFT = { unavailable: "left alone: the earlier state is not kept", conflict: "left alone: written since", failed: "failed" };
const PLANNED = { restored: "will be restored", deleted: "did not exist then and will be deleted", ...LEFT };
const DONE = { restored: "restored", deleted: "deleted", ...LEFT };
/** What the node's actions are to a run; all others leave an object alone. @type {Record<string, string>} */
const OUTCOMES = { restored: "done", deleted: "done", failed: "failed" };
const COPIES = "Copies by dynafs mirror have the time at which they were copied.";

const start = operation("restore", { done: "restored", prepare, left, undoing });

/** One pass over folders and objects. */
class Pass {
  /** @param {string} bucket @param {Request[]} requests @param {boolean} isDryRun */
  constructor(bucket, requests, isDryRun) {
    this.address = `/v1/restores/${encodeURIComponent(bucket)}`;
    this.requests = requests.map((one) => ({ limit: PAGE_SIZE, ...one, dry_run: isDryRun }));
    this.tally = new Tally();
    this.unchanged = 0;
    /** Of the unchanged files, those that exist neither then nor now. */
    this.absent = 0;
    /** Files with changes of the chosen kind, even if those are already undone. */
    this.selected = 0;
    /** The deleted bucket that comes back. A time alone can name one. @type {{id: string, to: string, left_behind: string[]} | undefined} */
    this.revived = undefined;
    /** @type {Set<string>} */
    this.warnings = new Set();
  }

  get examined() {
    return this.tally.total + this.unchanged;
  }

  /** @param {AbortSignal} signal @param {(changes: {action: string, path: string, reason: string}[]) => void} onpage */
  run(signal, onpage) {
    return atOnce(this.requests, async (request) => {
      for await (const changes of this.pages(request, signal)) onpage(changes);
    });
  }

  /** @param {Request & {limit: number}} request @param {AbortSignal} signal @returns {AsyncGenerator<{action: string, path: string, reason: string}[]>} */
  async *pages(request, signal) {
    let cursor = "";
    do {
      signal.throwIfAborted();
      // A request in flight is not aborted, so that what it changes is counted.
      const page = await withRetries(() => call("POST", this.address, { json: { ...request, cursor } }), signal);
      const changes = page.changes.map((/** @type {any} */ { action, path, error }) => ({ action, path, reason: error ? sentence(error.message) : "" }));
      for (const { action, path, reason } of changes) this.tally.add(action, path, reason);
      for (const warning of page.warnings) this.warnings.add(warning);
      this.unchanged += page.unchanged;
      this.absent += page.absent ?? 0;
      this.selected += page.selected ?? 0;
      this.revived ??= page.revived;
      yield changes;
      cursor = page.cursor;
    } while (cursor && request.limit > 1);
  }

  /** The node's time before any change. The first page cannot tell it if that is retried. @returns {Promise<number>} */
  async now() {
    return (await call("POST", this.address, { json: { ...this.requests[0], dry_run: true, limit: 1 } })).started_unix_ms;
  }

  /** @param {Record<string, string>} words @returns {HTMLElement[]} */
  summary(words) {
    const outcomes = this.tally.show(words);
    if (this.unchanged) outcomes.append(h("p", { class: "soft" }, `${counted(this.unchanged, "object")} unchanged`));
    return [outcomes, ...[...this.warnings].map((text) => h("p", { class: "attention" }, sentence(text)))];
  }
}

/** @param {Scope} scope @param {string} at @returns {Promise<Selection | null>} */
export async function chooseChanges({ isOperator, signal }, at) {
  const names = isOperator ? [...(await keyNames(signal))] : [];
  const key = textInput({ required: true, maxlength: 1024, list: "key-ids" });
  const known = h("datalist", { id: "key-ids" }, names.map(([id, name]) => h("option", { value: id }, name)));
  const whose = h("fieldset", { hidden: true, disabled: true }, field("ID of the access key", key), known);
  const kind = () => /** @type {HTMLInputElement} */ (kinds.querySelector("input:checked")).value;
  /** @param {string} value @param {string} title @param {string} text */
  const option = (value, title, text) => choice(h("input", { type: "radio", name: "changes", value, checked: value === "all" }), title, text);
  const kinds = h(
    "fieldset",
    { class: "choices", oninput: () => (whose.hidden = whose.disabled = kind() !== "key") },
    h("legend", {}, `Changes since ${moment(Date.parse(at))}`),
    option("all", "Everything", "Objects get their state of that time, and newer ones are deleted."),
    option("deleted", "Only deleted objects", "What was deleted since then comes back. Nothing else changes."),
    option("key", "Only one key's changes", "With those of its service accounts and sessions. What others have changed since is left alone."),
  );
  /** @returns {Selection} */
  const read = () => {
    if (kind() !== "key") return kind() === "deleted" ? { deleted_only: true } : {};
    if (!key.value.trim()) throw new ApiError("Name the key.", 0, "request_invalid");
    return { by_key: key.value.trim() };
  };
  return ask({ title: "What should be undone?", content: [kinds, whose], submit: "Preview", read });
}

/** @param {Scope} scope @param {string} at ISO 8601 @param {Selection} [selection] @param {Entry[]} [chosen] without any, the whole folder */
export function restoreFolder(scope, at, selection = {}, chosen = []) {
  const { deleted_only, by_key } = selection;
  const targets = chosen.length ? outermost(chosen) : [{ path: scope.prefix, isFolder: true }];
  const isFolder = targets.length === 1 && targets[0].isFolder;
  const place = isFolder ? "this folder and its subfolders" : "the selection";
  let what = isFolder ? "The folder and its subfolders go back to " : "The selection goes back to ";
  if (deleted_only) what = `The objects of ${place} come back that were deleted since `;
  else if (by_key) what = `In ${place}, this undoes what the key ${by_key} did since `;
  const rest = deleted_only ? "." : `. What is there now ${fate(scope.versioning)}.`;
  const text = h("p", {}, what, h("strong", {}, moment(Date.parse(at))), rest);
  const requests = targets.map((one) => ({ ...selection, at, path: one.path, ...(!one.isFolder && { limit: 1 }) }));
  return restore(scope, requests, { title: `Restore ${nameOf(scope.bucket, targets)}?`, text, submit: "Restore" });
}

/** @param {string} bucket @param {{path: string}[]} targets */
const nameOf = (bucket, targets) => (targets.length === 1 ? `“${bucket}/${targets[0].path}”` : titleOf(targets));

/** @param {Pick<Scope, "bucket" | "prefix">} scope @param {Request[]} requests of one kind @param {{title: string, text?: HTMLElement, submit: string}} question */
export async function restore({ bucket, prefix }, requests, { title, text, submit }) {
  const [{ deleted_only, by_key, bucket_id }] = requests;
  const namesIn = (/** @type {string} */ name) => requests.map(({ path }) => `${name}/${path}`);
  if (!bucket_id) refuseConflicts(namesIn(bucket));
  const plan = new Pass(bucket, requests, true);
  await lookUp("Comparing with the present", (progress) => plan.run(progress.signal, () => progress.report(`${counted(plan.examined, "object")} compared`)));
  const { revived } = plan;
  const content = plan.summary(PLANNED);
  const deleted = plan.tally.count("deleted");
  // A deleted bucket comes back even if it is empty.
  if (!plan.tally.count("restored") && !deleted && !revived) {
    if (by_key && !plan.selected) content.unshift(h("p", {}, `No change here since then is by a key with the ID ${by_key}.`));
    await ask({ title: "Nothing to restore", content, submit: "Close", isResult: true, read: () => true });
    return;
  }
  if (revived) {
    const lost = revived.left_behind.length > 0 && ` It does not get back its ${revived.left_behind.join(", ")}.`;
    content.unshift(h("p", {}, "The deleted bucket comes back as ", h("strong", {}, revived.to), ", private, with its Denies and its encryption.", lost));
  } else if (text) content.unshift(text);
  const deletesAll = deleted > 0 && !deleted_only && !by_key && deleted + plan.absent === plan.examined;
  if (deletesAll) content.unshift(h("p", { class: "bad" }, `The folder had no objects then, so this deletes all of them. ${COPIES}`));
  const startedMs = await ask({ title, content, submit: deletesAll ? `Delete ${counted(deleted, "object")}` : submit, isDanger: deletesAll, read: () => plan.now() });
  if (!startedMs) return;
  const job = { bucket, prefix, requests: requests.map((one) => ({ ...one, bucket_id: revived?.id, to: revived?.to })), total: plan.examined, startedMs };
  await start({ title: `Restoring ${nameOf(bucket, requests)}`, names: namesIn(revived?.to ?? bucket), job });
}

/** What was written after the preview has not been agreed to, and the way back would not have it. @param {Job} job */
const continuing = ({ requests, startedMs }) => requests.map((one) => ({ ...one, started_unix_ms: startedMs }));

/** @param {Job} job @param {boolean} isContinued @returns {import("../../operations/operate.js").Work} */
function prepare(job, isContinued) {
  const pass = new Pass(job.bucket, isContinued ? continuing(job) : job.requests, false);
  const shown = location.href;
  return {
    perform(run) {
      run.total = job.total;
      return pass.run(run.signal, (changes) => {
        for (const { action, path, reason } of changes) run.tally.add(OUTCOMES[action] ?? "skipped", path, reason);
        run.advance(pass.examined);
      });
    },
    conclude() {
      const isWhole = !pass.warnings.size && !Object.keys(LEFT).some((outcome) => pass.tally.count(outcome));
      const { place, query } = currentRoute();
      const [{ to }] = job.requests;
      // The past, or the list of deleted buckets, gives way to the result, unless the user has gone elsewhere.
      if (location.href === shown && place === "files" && (query.size || to)) go(folderAddress(to ?? job.bucket, job.prefix));
      return ask({ title: isWhole ? "Restored" : "Partly restored", content: [...pass.summary(DONE), ...undoing(job)], submit: "Done", isResult: true, read: () => true });
    },
  };
}

/** @param {Job} job @param {AbortSignal} signal */
async function* left(job, signal) {
  const plan = new Pass(job.bucket, continuing(job), true);
  for (const request of plan.requests) {
    for await (const changes of plan.pages(request, signal)) {
      yield changes.filter(({ action }) => action in OUTCOMES).map((one) => (one.action === "deleted" ? { ...one, reason: "It will be deleted." } : one));
    }
  }
}

/** @param {Job} job @returns {HTMLElement[]} */
function undoing({ bucket, prefix, requests, startedMs }) {
  const href = folderAddress(bucket, prefix, { at: new Date(startedMs).toISOString() });
  /** @type {HTMLElement} */
  const before = h("a", { href, onclick: () => before.closest("dialog")?.close() }, "the folder as it was before");
  return requests[0].bucket_id ? [] : [h("p", { class: "undo" }, "To undo this, restore ", before, ".")];
}
