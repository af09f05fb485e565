/** The page on which the visitor of a link browses and downloads a folder, or adds files to it. */

import { ApiError, encodePath, url } from "../api.js";
import { fill, h } from "../element.js";
import { moment, size } from "../format.js";
import { icon } from "../icons.js";
import { isolated } from "../text.js";
import { BASE, request, secret } from "./link.js";
import { uploader } from "./uploader.js";

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
/** A slow reply for an earlier folder must not replace a later one. */
let views = 0;

async function show() {
  const view = ++views;
  const content = await contentOf().catch((error) => {
    if (!(error instanceof ApiError)) throw error;
    const hasEnded = error.status === 401;
    const title = hasEnded ? "This link does not work" : "This folder cannot be shown";
    return [h("h1", {}, title), h("p", { role: "alert" }, error.message), !hasEnded && h("button", { onclick: show }, "Try again")];
  });
  if (view === views) fill(main, content);
}

async function contentOf() {
  /** @type {import("./link.js").Visit} */
  const visit = await request("POST", "visit");
  document.title = isolated(visit.title);
  const until = h("p", { class: "soft" }, `This link works until ${moment(visit.expires_unix_ms)}.`);
  if (visit.kind === "upload") return [h("h1", {}, `Send files to ${visit.title}`), ...uploader(visit), until];
  const folder = shownFolder();
  const rows = h("ul");
  const more = h("div");
  await addPage(rows, more, folder, "");
  const archive = h("a", { class: "button primary", href: url(`${BASE}/archive`, { folder }) }, icon("download"), "Download all as ZIP");
  return [h("h1", {}, trail(visit.title, folder)), rows.firstChild ? archive : h("p", {}, "This folder is empty."), rows, more, until];
}

function shownFolder() {
  try {
    return decodeURIComponent(location.hash.slice(secret().length + 2));
  } catch {
    return ""; // The address was cut within a character.
  }
}

/** @param {string} folder */
const addressOf = (folder) => `#${secret()}/${encodeURIComponent(folder).replaceAll("%2F", "/")}`;

/** @param {string} title @param {string} folder */
function trail(title, folder) {
  const steps = folder.split("/").slice(0, -1);
  const above = (/** @type {number} */ depth) => steps.slice(0, depth).map((one) => `${one}/`).join("");
  return [title, ...steps].flatMap((name, depth) => (depth < steps.length ? [h("a", { href: addressOf(above(depth)) }, name), " / "] : [name]));
}

/** @param {HTMLElement} rows @param {HTMLElement} more @param {string} folder @param {string} cursor */
async function addPage(rows, more, folder, cursor) {
  const page = await request("GET", "list", { folder, cursor });
  for (const name of page.folders) rows.append(h("li", {}, h("a", { href: addressOf(folder + name) }, icon("files"), name)));
  for (const { name, size_bytes, modified_unix_ms } of page.files) {
    const link = h("a", { href: `${BASE}/files/${encodePath(folder + name)}` }, icon("file"), name);
    rows.append(h("li", {}, link, h("span", { class: "soft", title: moment(modified_unix_ms) }, size(size_bytes))));
  }
  if (page.cursor !== null && !page.folders.length && !page.files.length) return addPage(rows, more, folder, page.cursor);
  const onclick = () => {
    fill(more);
    addPage(rows, more, folder, page.cursor).catch((error) => fill(more, h("p", { class: "bad", role: "alert" }, error.message), button));
  };
  const button = h("button", { onclick }, "Show more");
  fill(more, page.cursor !== null && button);
}

addEventListener("hashchange", show);
void show();
