/** Links for people without an access key: a signed URL for one file, or a page for a folder. */

import { ApiError, call } from "../api.js";
import { fill, h } from "../element.js";
import { linkTo } from "../endpoints.js";
import { actionButton, choice, field, select } from "../fields.js";
import { moment, size } from "../format.js";
import { icon } from "../icons.js";
import { ask, askForSecret, command } from "../notes.js";

const HOUR_S = 3600;
const DAY_S = 24 * HOUR_S;
const LIFETIMES = { [HOUR_S]: "an hour", [DAY_S]: "a day", [7 * DAY_S]: "a week" };
const ADMIN_LIFETIMES = { ...LIFETIMES, [30 * DAY_S]: "30 days", [365 * DAY_S]: "a year" };
const TOTALS = Object.fromEntries([100 * 2 ** 20, 2 ** 30, 10 * 2 ** 30, 100 * 2 ** 30].map((bytes) => [bytes, size(bytes)]));
/** @type {Record<string, string>} */
const SUSPENSIONS = {
  expiry: "it has expired",
  maker: "its maker's key has ended, is disabled or has a new secret",
  permissions: "its maker has lost the permissions",
  bucket: "its bucket was deleted",
  public_access_block: "the bucket blocks public access",
};

/**
 * @typedef {object} Link
 * @property {string} id @property {string} folder @property {string} kind @property {string} maker @property {string} maker_name
 * @property {number} expires_unix_ms @property {number} upload_bytes @property {number} used_bytes @property {string} suspended_by @property {string} url
 */

/** @param {string} bucket @param {Entry} entry @param {string} [version_id] else the link follows the current version */
export async function shareFile(bucket, entry, version_id) {
  const lasts = select(LIFETIMES, String(HOUR_S));
  const signed = await ask({
    title: `Share ${entry.name}`,
    submit: "Make a link",
    content: [field("The link works for", lasts)],
    read: () => call("POST", "/v1/signed-urls", { json: { bucket, path: entry.path, version_id, lasts_s: Number(lasts.value) } }),
  });
  if (!signed) return;
  const text = `Anyone with this link can get the object until ${moment(signed.expires_unix_ms)}, or until your key is revoked.`;
  await ask({ title: `Share ${entry.name}`, submit: "Done", isResult: true, content: [command(linkTo(signed.url), "Copy the link"), h("p", { class: "soft" }, text)], read: () => true });
}

/** The button that shares a folder, if the key may do what a link gives. @param {Scope} scope @param {string} folder */
export function shareButton(scope, folder, attributes = {}) {
  const [mayRead, mayWrite] = [scope.may("s3:ListBucket", "s3:GetObject"), scope.may("s3:PutObject")];
  return (mayRead || mayWrite) && h("button", { ...attributes, onclick: () => shareFolder(scope, folder, mayRead, mayWrite) }, icon("link"), "Share");
}

/** @param {Scope} scope @param {string} folder @param {boolean} mayRead @param {boolean} mayWrite */
async function shareFolder({ bucket, may }, folder, mayRead, mayWrite) {
  const title = `Share ${bucket}/${folder}`;
  const onchange = () => (totalField.hidden = !upload.checked);
  const download = h("input", { type: "radio", name: "kind", checked: mayRead, onchange });
  const upload = h("input", { type: "radio", name: "kind", checked: !mayRead, onchange });
  const total = select(TOTALS, String(2 ** 30));
  const totalField = field("Visitors may add in total", total);
  const lasts = select(may("s3:PutBucketAcl") ? ADMIN_LIFETIMES : LIFETIMES, String(7 * DAY_S));
  const kinds = [
    mayRead && choice(download, "Download", "Visitors browse the folder and download its current files."),
    mayWrite && choice(upload, "Upload", "Visitors add files. They cannot see or replace any."),
  ];
  const links = h("section", { class: "links", "aria-label": "Links" });
  onchange();
  void showLinks(links, bucket, folder);
  await askForSecret({
    title,
    submit: "Make a link",
    content: [h("div", { class: "choices" }, kinds), totalField, field("The link works for", lasts), links],
    lost: "If the link was made, Share lists it, and you can revoke it.",
    read: () => call("POST", "/v1/links", { json: { bucket, folder, lasts_s: Number(lasts.value), upload_bytes: upload.checked ? Number(total.value) : 0 } }),
    show: (/** @type {Link} */ link) => {
      const gives = link.upload_bytes ? `add up to ${size(link.upload_bytes)} to this folder` : "download this folder";
      const text = `Anyone with this link can ${gives} until ${moment(link.expires_unix_ms)}. It is shown only now.`;
      return { title, content: [command(linkTo(link.url), "Copy the link"), h("p", { class: "soft" }, text)] };
    },
  });
}

/** Show the links that reach into a folder: its own, and those above and below it. @param {HTMLElement} section @param {string} bucket @param {string} folder */
async function showLinks(section, bucket, folder) {
  const problem = h("p", { class: "bad", role: "alert" });
  const report = (/** @type {unknown} */ error) => (error instanceof ApiError ? fill(problem, error.message) : Promise.reject(error));
  /** @type {Link[]} */
  const all = (await call("GET", "/v1/links", { query: { bucket } }).catch(report))?.links ?? [];
  const rows = all.filter((one) => one.folder.startsWith(folder) || folder.startsWith(one.folder)).map((link) => {
    const kind = link.upload_bytes ? `Upload, ${size(link.used_bytes)} of ${size(link.upload_bytes)} used` : "Download";
    const facts = h("span", { class: "soft" }, `${kind} · by ${link.maker_name || link.maker} · until ${moment(link.expires_unix_ms)} · ${link.id}`);
    const suspension = link.suspended_by && h("span", { class: "attention" }, `It does not work: ${SUSPENSIONS[link.suspended_by]}.`);
    const revoke = actionButton("Revoke", () => call("DELETE", `/v1/links/${link.id}`).then(() => showLinks(section, bucket, folder), report));
    revoke.type = "button";
    return h("li", {}, h("div", {}, `${bucket}/${link.folder}`, facts, suspension), revoke);
  });
  fill(section, rows.length > 0 && [h("h2", {}, "Links"), h("ul", {}, rows)], problem);
}
