/** The page of a bucket's settings: what each is now, and the way to its form. */

import { aclModeInWords, editAclMode } from "../access/acls.js";
import { accessAt, mayOperate } from "../access/allowed.js";
import { showAccess } from "../access/folder_access.js";
import { editBucketPolicy } from "../access/policy_editor.js";
import { publicInWords } from "../access/public.js";
import { ApiError, call, hasStatus } from "../api.js";
import { fill, h, redraw, setTitle } from "../element.js";
import { counted, size } from "../format.js";
import { icon } from "../icons.js";
import { noteFailure } from "../notes.js";
import { folderAddress, settingsAddress } from "../router.js";
import { mayUse } from "../session.js";
import { editEncryption, encryptionInLines } from "./bucket_encryption.js";
import { corsInWords, editCors, editLifecycle, editNotifications, lifecycleInWords, notificationInWords } from "./bucket_rules.js";
import { contentsInWords, deleteBucket, policyInWords } from "./buckets.js";
import { noSuchBucket } from "./folder_parts.js";
import { USE_TRASH, readKeeping } from "./history/requests.js";
import { editVersioning, versioningInLines } from "./history/settings.js";
import { askToEmpty, editTrash, trashInLines } from "./history/trash.js";
import { showUploads, uploadsInLines } from "./incomplete_uploads.js";
import { editQuota } from "./quota.js";
import { readWait, waitNotice } from "./rule_waits.js";
import { editBucketTags } from "./tags.js";
import { editWebsite, websiteInLines } from "./website.js";

/**
 * @typedef {object} Setting
 * @property {string} title
 * @property {string} route below the bucket's own
 * @property {string} get the action that reading takes
 * @property {string} [put] the action that changing takes, or "operate"
 * @property {(found: any, bucket?: Bucket) => (string | HTMLElement)[]} lines its value in words
 * @property {(bucket: string, isOperator: boolean) => Promise<unknown>} [edit]
 * @property {string} [verb] on its button, if not "Edit"
 */

const LINES_MAX = 5;
const OPERATE = "operate";
const LIST_UPLOADS = "s3:ListBucketMultipartUploads";

/** @param {(rule: any) => string} inWords @returns {Setting["lines"]} */
const ruleLines = (inWords) => ({ rules }) => (rules.length ? rules.map(inWords) : ["No rules"]);

/** @type {Setting[]} */
const SETTINGS = [
  { title: "Access", route: "", get: "s3:ListBucket", put: OPERATE, lines: accessInLines, edit: (bucket) => showAccess(bucket, "") },
  { title: "Policy", route: "/policy", get: "s3:GetBucketPolicy", put: "s3:PutBucketPolicy", lines: ({ policy }) => [statementsInWords(policy)], edit: editBucketPolicy },
  { title: "Object ACLs", route: "/file-acls", get: "s3:GetBucketAcl", put: "s3:PutBucketAcl", lines: (found) => [aclModeInWords(found)], edit: editAclMode },
  { title: "Encryption", route: "/encryption", get: "s3:GetEncryptionConfiguration", put: "s3:PutEncryptionConfiguration", lines: encryptionInLines, edit: editEncryption },
  { title: "Versioning", route: "/versioning", get: "s3:GetBucketVersioning", put: "s3:PutBucketVersioning", lines: versioningInLines, edit: editVersioning },
  { title: "Trash", route: "/trash", get: USE_TRASH, put: USE_TRASH, lines: trashInLines, edit: editTrash },
  {
    title: "Lifecycle", route: "/lifecycle", get: "s3:GetLifecycleConfiguration", put: "s3:PutLifecycleConfiguration",
    lines: ruleLines(lifecycleInWords), edit: async (bucket) => editLifecycle(bucket, await readKeeping(bucket)),
  },
  { title: "Website", route: "/website", get: "s3:GetBucketWebsite", put: "s3:PutBucketWebsite", lines: websiteInLines, edit: editWebsite },
  { title: "CORS", route: "/cors", get: "s3:GetBucketCORS", put: "s3:PutBucketCORS", lines: ruleLines(corsInWords), edit: editCors },
  { title: "Events", route: "/notifications", get: "s3:GetBucketNotification", put: "s3:PutBucketNotification", lines: ruleLines(notificationInWords), edit: editNotifications },
  { title: "Quota", route: "", get: "s3:ListBucket", put: OPERATE, lines: quotaInLines, edit: editQuota },
  { title: "Incomplete uploads", route: "/uploads", get: LIST_UPLOADS, put: LIST_UPLOADS, lines: uploadsInLines, edit: showUploads, verb: "Manage" },
  { title: "Tags", route: "/tags", get: "s3:GetBucketTagging", put: "s3:PutBucketTagging", lines: ({ tags }) => [Object.entries(tags).map((pair) => pair.join("=")).join(", ") || "None"], edit: editBucketTags },
  { title: "Consistency", route: "", get: "s3:ListBucket", lines: consistencyInLines },
];

/** @param {May} may @returns {boolean} whether the key may change anything on that page, or see more than the bucket's card shows */
export function hasSettings(may) {
  return may("s3:DeleteBucket") || SETTINGS.some(({ route, get }) => route && may(get));
}

/** @param {import("../main.js").Context} context */
export async function showBucketSettings({ view, route, session, signal }) {
  const [bucket] = route.parts;
  const isOperator = mayOperate();
  setTitle(`Settings of ${bucket}`);
  const steps = [h("a", { href: "/ui/files/" }, "Objects"), icon("right"), h("a", { href: folderAddress(bucket) }, bucket), icon("right"), h("a", { "aria-current": "page", href: settingsAddress(bucket) }, "Settings")];
  const body = h("div", { class: "view-body" });
  fill(view, h("header", { class: "view-head" }, h("nav", { class: "breadcrumb grow", "aria-label": "Views above" }, steps)), body);
  let latest = 0;
  const draw = async () => {
    const mine = ++latest;
    // Asked each time, since a new policy changes what this key may do.
    const access = await accessAt(bucket, "", signal);
    // Operators set and empty any trash, without seeing into it.
    const may = (/** @type {string} */ action) => access.may(action) || (action === USE_TRASH && mayUse(session, "trash"));
    const shown = SETTINGS.filter(({ get }) => may(get));
    const [values, wait] = await Promise.all([readAll(bucket, shown, signal), may("s3:GetLifecycleConfiguration") ? readWait(bucket, signal) : null]);
    if (mine !== latest || signal.aborted) return;
    const [first] = values.values();
    if (hasStatus(first, 404)) return redraw(body, noSuchBucket(bucket, may("s3:CreateBucket")));
    const rows = shown.map(({ title, route: below, put, lines, edit, verb = "Edit" }) => {
      const found = values.get(below);
      const mayEdit = edit && put && (put === OPERATE ? isOperator : may(put));
      const button = mayEdit && h("button", { "aria-label": `${verb} ${title}`, onclick: () => edit(bucket, isOperator).catch(noteFailure).then(draw) }, icon("edit"), verb);
      const value = found instanceof ApiError ? [h("p", { class: "bad" }, found.message)] : paragraphs(lines(found, values.get("")));
      const notice = below === "/lifecycle" && wait ? waitNotice(bucket, wait, mayEdit ? draw : null) : [];
      if (below === "/trash" && isOperator && found.keep_s) {
        notice.push(h("div", { class: "inline" }, h("button", { onclick: () => askToEmpty(bucket).catch(noteFailure).then(draw) }, "Empty trash…")));
      }
      return row(title, [...value, ...notice], button);
    });
    if (may("s3:DeleteBucket")) rows.push(deletionRow(bucket, values.get("")?.versioning, values.get("/trash")?.keep_s));
    redraw(body, rows.length ? h("div", { class: "settings" }, rows) : h("div", { class: "empty" }, icon("lock"), h("h2", {}, "Your key may not see this bucket's settings")));
  };
  await draw().catch(noteFailure);
}

/** @param {string} bucket @param {Setting[]} settings @param {AbortSignal} signal @returns {Promise<Map<string, any>>} by route; an error for what could not be read */
async function readAll(bucket, settings, signal) {
  const routes = [...new Set(settings.map(({ route }) => route))];
  const found = await Promise.all(routes.map((route) => call("GET", `/v1/buckets/${encodeURIComponent(bucket)}${route}`, { signal }).catch((error) => error)));
  return new Map(routes.map((route, i) => [route, found[i]]));
}

/** @param {string} title @param {HTMLElement[]} value @param {import("../element.js").Child} button */
function row(title, value, button) {
  return h("section", { "aria-label": title, "data-key": title }, h("h2", {}, title), h("div", {}, value), button);
}

/** @param {(string | HTMLElement)[]} lines */
function paragraphs(lines) {
  const shown = lines.length > LINES_MAX ? [...lines.slice(0, LINES_MAX - 1), `and ${lines.length - LINES_MAX + 1} more`] : lines;
  return shown.map((line) => h("p", {}, line));
}

/** @param {string} bucket @param {string} [versioning] @param {number} [trash_s] */
function deletionRow(bucket, versioning = "off", trash_s = 0) {
  const button = h("button", { class: "danger", onclick: () => deleteBucket(bucket, versioning !== "off", trash_s) }, "Delete bucket…");
  return row("Deletion", paragraphs(["Only an empty bucket can be deleted, while all nodes are up."]), button);
}

/** @param {import("./buckets.js").Bucket} bucket */
function accessInLines(bucket) {
  const lines = publicInWords(bucket);
  return lines.length ? lines : ["Not public"];
}

/** @param {string} policy JSON text, empty for none */
function statementsInWords(policy) {
  if (!policy) return "None";
  const statements = [JSON.parse(policy).Statement ?? []].flat();
  const effects = ["Allow", "Deny"].map((effect) => ({ effect, number: statements.filter((one) => one.Effect === effect).length }));
  return effects.flatMap(({ effect, number }) => (number ? [counted(number, `${effect} statement`)] : [])).join(", ") || "No statements";
}

/** @param {import("./buckets.js").Bucket} bucket */
function consistencyInLines({ policy, tolerance }) {
  const lines = [policyInWords(policy), `Read quorum R = ${policy.r}, write quorum W = ${policy.w}`];
  if (!tolerance) return lines;
  lines.push(`Failed nodes tolerated with ${counted(tolerance.n, "replica")}: ${tolerance.reads} for reads, ${tolerance.writes} for writes`);
  if (policy.consistency === "available") lines.push("Each node beyond the replicas can stand in for one more, except in listings");
  if (tolerance.w_min === 1 && tolerance.n > 1) lines.push("What was written with W = 1 can be lost with a single node");
  return lines;
}

/** @param {import("./buckets.js").Bucket} bucket */
function quotaInLines(bucket) {
  const { files_max: files, size_bytes_max: bytes } = bucket.quota;
  const limits = [bytes !== null && size(bytes), files !== null && counted(files, "object")].filter(Boolean);
  const held = bucket.files === null ? [] : [`It holds ${contentsInWords({ ...bucket, quota: { files_max: null, size_bytes_max: null } })}`];
  return [limits.length ? `At most ${limits.join(" and ")}` : "No limit", ...held];
}
