/** One folder: its address, its entries, and what can be done with them. */

import { ApiError, fileUrl } from "../api.js";
import { fill, h } from "../element.js";
import { count, counted, size } from "../format.js";
import { Grid } from "../grid.js";
import { icon } from "../icons.js";
import { noteFailure } from "../notes.js";
import { follow } from "../repeat.js";
import { folderAddress, go } from "../router.js";
import { mayUse, rightsIn } from "../session.js";
import { dropZone, pickFiles } from "../transfers/picking.js";
import { editCors, editLifecycle } from "./bucket_rules.js";
import { deleteBucket } from "./buckets.js";
import { isBeingDeleted, newFolder, removeEntries } from "./changes.js";
import { showDetails } from "./details.js";
import { breadcrumb, cells, downloadLink, noSuchBucket, nothingFound, nothingHere, nothingSeen } from "./folder_parts.js";
import { FolderListing, WHOLE_MAX, sorted } from "./listing.js";
import { dragToFolders, renameEntry } from "./moving.js";
import { placesFor } from "./places.js";

/** @typedef {import("./listing.js").Entry} Entry */

const COLUMNS = [
  ["name", "Name"],
  ["size", "Size"],
  ["time", "Changed"],
];

/** @param {import("../main.js").Context} context */
export async function showFolder(context) {
  const { route, view, session, signal } = context;
  const [bucket, ...folders] = route.parts;
  // A folder may have an empty name: that of "a//b.txt" has one.
  const prefix = folders.join("/").replace(/[^/]$/, "$&/");
  document.title = `${folders.filter(Boolean).at(-1) ?? bucket} – dynafs`;
  // Without an answer nothing can be changed here: the list says what is wrong.
  const rights = await rightsIn(session, bucket, signal).catch(() => new Set());
  if (!signal.aborted) new Folder(context, bucket, prefix, rights).start(view);
}

class Folder {
  /** @param {import("../main.js").Context} context @param {string} bucket @param {string} prefix @param {Set<string>} rights of the key in the bucket */
  constructor(context, bucket, prefix, rights) {
    this.context = context;
    this.bucket = bucket;
    this.prefix = prefix;
    this.rights = rights;
    this.mayWrite = rights.has("write");
    /** whether the key may store files here, but not see their names */
    this.isLetterbox = this.mayWrite && !rights.has("list");
    this.listing = new FolderListing(bucket, prefix);
    /** what replaces the listing as soon as it is loaded */
    this.next = this.listing;
    /** what the panel shows: a file and its version */
    this.shown = "";
    this.order = { by: "name", isDescending: false };
    this.status = h("span", { class: "soft", role: "status" });
    this.panel = h("aside", { class: "details", "aria-label": "Details", hidden: true });
    this.actions = h("div", { class: "actions" });
    this.columns = h("div", { class: "grid-head" });
    this.empty = h("div", { class: "folder-empty", hidden: true });
    this.filter = h("input", {
      type: "search", placeholder: "Begins with…", "aria-label": "Show names that begin with",
      oninput: () => this.load(), spellcheck: "false",
    });
    /** @type {Grid<Entry>} */
    this.grid = new Grid({
      label: `Files in ${bucket}/${prefix}`,
      id: (entry) => entry.path,
      cells,
      folder: (entry) => (entry.isFolder ? entry.path : undefined),
      onopen: (entry) => this.open(entry),
      onselect: (chosen) => this.onSelect(chosen),
      onall: () => this.loadAll(),
      onend: () => this.loadMore(),
    });
  }

  /** @param {HTMLElement} view */
  start(view) {
    const upload = h("button", { class: "primary", onclick: () => pickFiles((files) => this.upload(files)) }, icon("upload"), "Upload");
    const add = h("button", { "aria-label": "New folder", title: "New folder", onclick: () => newFolder(this.bucket, this.prefix) }, icon("folderAdd"), h("span", { class: "wide" }, "New folder"));
    const head = h("header", { class: "view-head" }, breadcrumb(this.bucket, this.prefix), !this.isLetterbox && this.filter, this.mayWrite && [add, upload]);
    const list = h("div", { class: "folder-list" }, this.columns, this.grid.element, this.empty, h("footer", {}, this.status, this.actions));
    const body = h("div", { class: "folder" }, list, this.panel);
    fill(view, head, body);
    if (this.mayWrite) {
      dropZone(body, this.bucket, this.prefix, (files, folder) => this.upload(files, folder), this.context.signal);
      dragToFolders(view, this.bucket, () => this.grid.dragged(), () => this.load(), this.context.signal);
    }
    document.addEventListener("keydown", (event) => this.onKey(event), { signal: this.context.signal });
    this.context.transfers.onstored(({ bucket, path }) => {
      if (bucket === this.bucket && path.startsWith(this.prefix)) this.reloadSoon();
    }, this.context.signal);
    this.drawColumns();
    if (this.isLetterbox) void this.load();
    else follow(() => this.load(), { watch: "files", bucket: this.bucket }, this.context.signal);
    this.grid.element.focus();
  }

  async load() {
    const listing = new FolderListing(this.bucket, this.prefix, this.filter.value);
    listing.isComplete = this.isLetterbox;
    this.next = listing;
    try {
      await listing.all(this.context.signal, WHOLE_MAX);
      // What was loaded on the way down stays, also if that was just now.
      while (!listing.isComplete && (!this.isAsListed || listing.entries.length < this.grid.items.length)) await listing.more(this.context.signal);
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 404)) {
        noteFailure(error);
        return;
      }
      // Files can be dropped here all the same: the first one makes the bucket.
      listing.isComplete = true;
      listing.isMissing = true;
    }
    // Another one may have begun since, by more letters in the filter.
    if (this.next !== listing) return;
    this.listing = listing;
    this.draw();
  }

  /** Load again when uploads into this folder have paused for a moment. */
  reloadSoon() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.load(), 300);
  }

  async loadMore() {
    if (this.listing.isComplete || !this.listing.entries.length || this.listing.loading) return;
    try {
      await this.listing.more(this.context.signal);
      this.draw();
    } catch (error) {
      noteFailure(error);
    }
  }

  /** Whether the order is that in which nodes list names, so that the first ones can be shown without all others. */
  get isAsListed() {
    return this.order.by === "name" && !this.order.isDescending;
  }

  draw() {
    const { isComplete } = this.listing;
    const entries = this.listing.entries.filter((one) => !isBeingDeleted(this.bucket, one.path));
    this.grid.show(isComplete || !this.isAsListed ? sorted(entries, this.order.by, this.order.isDescending) : entries);
    const isEmpty = isComplete && !entries.length;
    this.empty.hidden = !isEmpty;
    if (isEmpty) fill(this.empty, this.nothing());
  }

  /** What stands where there are no entries. */
  nothing() {
    if (this.isLetterbox) return nothingSeen();
    if (this.listing.isMissing) return noSuchBucket(this.bucket, this.rights.has("create"));
    return this.filter.value ? nothingFound(this.filter.value) : nothingHere(this.bucket, this.prefix, this.mayWrite);
  }

  /** @param {string} by */
  async sort(by) {
    this.order = { by, isDescending: this.order.by === by && !this.order.isDescending };
    this.drawColumns();
    await this.loadAll();
  }

  async loadAll() {
    if (!this.listing.isComplete) fill(this.status, "Loading all names…");
    try {
      // An event may have replaced the listing meanwhile.
      while (!this.listing.isComplete) await this.listing.all(this.context.signal);
    } catch (error) {
      noteFailure(error);
    }
    this.draw();
  }

  drawColumns() {
    const heads = COLUMNS.map(([by, title]) => {
      const isCurrent = this.order.by === by;
      const arrow = isCurrent && icon(this.order.isDescending ? "sortDown" : "sortUp");
      return h("button", { class: `plain ${by}`, "aria-pressed": String(isCurrent), onclick: () => this.sort(by) }, title, arrow);
    });
    fill(this.columns, heads);
  }

  /** @param {Entry[]} chosen */
  onSelect(chosen) {
    this.drawStatus(chosen);
    const [one] = chosen;
    this.panel.hidden = chosen.length !== 1 || one.isFolder;
    // The panel of a file that has not changed stays: a film in it goes on.
    const shown = this.panel.hidden ? "" : [one.path, one.etag, one.modified_unix_ms, one.siblings].join("\n");
    if (shown === this.shown) return;
    this.shown = shown;
    const rights = { mayRead: this.rights.has("read"), mayWrite: this.mayWrite, mayInspect: mayUse(this.context.session, "cluster") };
    if (shown) showDetails(this.panel, this.bucket, one, { ...rights, onclose: () => this.grid.clear(), onchanged: () => this.load(), signal: this.context.signal });
  }

  /** @param {Entry[]} chosen */
  drawStatus(chosen) {
    const { entries, isComplete } = this.listing;
    const bytes = chosen.reduce((sum, one) => sum + one.size_bytes, 0);
    const shown = this.grid.items.length;
    const all = isComplete ? counted(shown, "entry", "entries") : `${count(shown)} entries so far`;
    if (this.listing.isMissing || this.isLetterbox) fill(this.status);
    else fill(this.status, chosen.length ? `${counted(chosen.length, "selected", "selected")}${bytes ? ` · ${size(bytes)}` : ""}` : all);
    const remove = this.mayWrite && h("button", { class: "plain", onclick: () => this.remove(chosen) }, icon("remove"), "Delete");
    const rename = this.mayWrite && chosen.length === 1 && h("button", { class: "plain", onclick: () => this.rename(chosen) }, icon("edit"), "Rename");
    const isAll = isComplete && !this.filter.value && chosen.length === entries.length;
    const download = this.rights.has("read") && downloadLink(this.bucket, this.prefix, chosen, isAll);
    fill(this.actions, chosen.length ? [download, rename, remove] : this.bucketActions());
  }

  /** What changes or deletes the whole bucket, in its first folder and for keys that may. */
  bucketActions() {
    if (this.prefix || this.listing.isMissing || !this.rights.has("admin")) return null;
    const actions = { Lifecycle: editLifecycle, CORS: editCors, "Delete bucket…": deleteBucket };
    return Object.entries(actions).map(([text, act]) => h("button", { class: "plain soft", onclick: () => act(this.bucket) }, text));
  }

  /** @param {Entry} entry */
  open(entry) {
    if (entry.isFolder) go(folderAddress(this.bucket, entry.path));
    else window.open(fileUrl(this.bucket, entry.path), "_blank", "noopener");
  }

  /** @param {import("../transfers/picking.js").PickedFile[]} files @param {string} [folder] */
  async upload(files, folder = this.prefix) {
    if (this.isLetterbox) {
      this.context.transfers.add(this.bucket, folder, files, true);
      return;
    }
    try {
      const places = await placesFor(this.bucket, folder, files.map(({ path }) => folder + path), "Upload");
      if (!places) return;
      const placed = files.map(({ file, path }) => ({ file, path: places.get(folder + path) ?? "" }));
      this.context.transfers.add(this.bucket, "", placed.filter(({ path }) => path));
    } catch (error) {
      noteFailure(error);
    }
  }

  /** @param {Entry[]} chosen */
  rename([one]) {
    if (one) void renameEntry(this.bucket, one, () => this.load());
  }

  /** @param {Entry[]} chosen */
  remove(chosen) {
    if (!chosen.length) return;
    removeEntries(this.bucket, chosen, () => this.load());
    this.draw();
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const target = /** @type {Element} */ (event.target);
    if (target.closest("input, textarea, select, dialog") || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "/") this.filter.focus();
    else if (event.key === "Escape") this.grid.clear();
    else if (!this.mayWrite) return;
    else if (event.key === "u") pickFiles((files) => this.upload(files));
    else if (event.key === "n") newFolder(this.bucket, this.prefix);
    else if (event.key === "F2") this.rename(this.grid.selection());
    else if (event.key === "Delete") this.remove(this.grid.selection());
    else return;
    event.preventDefault();
  }
}
