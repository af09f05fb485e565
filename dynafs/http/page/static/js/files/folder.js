/** One folder: its address, its entries, and what can be done with them. */

import { ApiError } from "../api.js";
import { fill, h } from "../element.js";
import { count, counted, size } from "../format.js";
import { Grid } from "../grid.js";
import { icon } from "../icons.js";
import { noteFailure } from "../notes.js";
import { follow } from "../repeat.js";
import { folderAddress, folderMode, go } from "../router.js";
import { mayUse, rightsIn } from "../session.js";
import { dropZone, pickFiles } from "../transfers/picking.js";
import { editCors, editLifecycle } from "./bucket_rules.js";
import { deleteBucket } from "./buckets.js";
import { finishDeletions, isBeingDeleted, newFolder, removeEntries } from "./changes.js";
import { breadcrumb, cells, downloadLink, entryUrl, noSuchBucket, nothingFound, nothingHere, nothingSeen, nothingThen } from "./folder_parts.js";
import { HistoryControls } from "./history/controls.js";
import { UNVERSIONED, readVersioning } from "./history/requests.js";
import { editVersioning } from "./history/settings.js";
import { FolderListing, WHOLE_MAX, sorted } from "./listing.js";
import { dragToFolders, renameEntry } from "./moving.js";
import { FilePanel } from "./panel.js";
import { placesFor } from "./places.js";

/** @typedef {import("./listing.js").Entry} Entry */

const COLUMNS = [
  ["name", "Name"],
  ["size", "Size"],
  ["time", "Changed"],
];

/** By bucket, so that its controls do not flicker from folder to folder. @type {Map<string, import("./history/requests.js").Versioning>} */
const lastVersioning = new Map();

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

/** @param {Entry[]} entries @returns {Entry[]} those that are not deleted */
const present = (entries) => entries.filter((one) => !one.is_delete_marker);

class Folder {
  /** @param {import("../main.js").Context} context @param {string} bucket @param {string} prefix @param {Set<string>} rights of the key in the bucket */
  constructor(context, bucket, prefix, rights) {
    this.context = context;
    this.bucket = bucket;
    this.prefix = prefix;
    this.rights = rights;
    this.mode = folderMode(context.route);
    /** @type {import("./history/requests.js").Scope} */
    this.scope = { bucket, prefix, rights, versioning: lastVersioning.get(bucket) ?? UNVERSIONED, onchanged: () => void this.load(), signal: context.signal };
    this.history = new HistoryControls(this.scope, this.mode);
    this.mayWrite = rights.has("write") && !this.mode.at;
    /** whether the key may store files here, but not see their names */
    this.isLetterbox = this.mayWrite && !rights.has("list");
    this.listing = new FolderListing(bucket, prefix);
    /** what replaces the listing as soon as it is loaded */
    this.next = this.listing;
    this.hasAskedVersioning = false;
    this.hasSelection = false;
    this.order = { by: "name", isDescending: false };
    this.status = h("span", { class: "soft", role: "status" });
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
    const mayInspect = mayUse(context.session, "cluster");
    this.panel = new FilePanel(this.scope, { isPast: Boolean(this.mode.at), mayInspect, onclose: () => this.grid.clear(), list: this.grid.element });
  }

  /** @param {HTMLElement} view */
  start(view) {
    const upload = h("button", { class: "primary", "aria-label": "Upload", onclick: () => pickFiles((files) => this.upload(files)) }, icon("upload"), h("span", {}, "Upload"));
    const add = h("button", { "aria-label": "New folder", title: "New folder", onclick: () => newFolder(this.bucket, this.prefix) }, icon("folderAdd"), h("span", { class: "wide" }, "New folder"));
    const head = h("header", { class: "view-head" }, breadcrumb(this.bucket, this.prefix, this.mode), !this.isLetterbox && this.filter, this.history.buttons, this.mayWrite && [add, upload]);
    const list = h("div", { class: "folder-list" }, this.columns, this.grid.element, this.empty, h("footer", {}, this.status, this.actions));
    const body = h("div", { class: "folder" }, list, this.panel.element);
    fill(view, head, this.history.bar, body);
    if (this.mayWrite) {
      dropZone(body, this.bucket, this.prefix, (files, folder) => this.upload(files, folder), this.context.signal);
      dragToFolders(view, this.bucket, () => present(this.grid.dragged()), () => this.load(), this.context.signal);
    }
    document.addEventListener("keydown", (event) => this.onKey(event), { signal: this.context.signal });
    this.context.transfers.onstored(({ bucket, path }) => {
      if (bucket === this.bucket && path.startsWith(this.prefix)) this.reloadSoon();
    }, this.context.signal);
    this.drawColumns();
    if (this.isLetterbox || this.mode.at) void this.load();
    else follow(() => this.load(), { watch: "files", bucket: this.bucket }, this.context.signal);
    this.grid.element.focus();
  }

  async load() {
    const listing = new FolderListing(this.bucket, this.prefix, this.filter.value, this.mode);
    listing.isComplete = this.isLetterbox;
    this.next = listing;
    try {
      await listing.all(this.context.signal, WHOLE_MAX);
      // What was loaded on the way down stays, also if that was just now.
      while (!listing.isComplete && (!this.isAsListed || listing.entries.length < this.grid.items.length)) await listing.more(this.context.signal);
    } catch (error) {
      // Files can be dropped here all the same: the first one makes the bucket.
      if (error instanceof ApiError && error.status === 404) listing.isMissing = true;
      else if (error instanceof ApiError && this.mode.at) listing.refusal = error.message;
      else {
        noteFailure(error);
        return;
      }
      listing.isComplete = true;
      if (listing.refusal) listing.entries = [];
    }
    // Another one may have begun since, by more letters in the filter.
    if (this.next !== listing) return;
    // A relative time like "2h" must not move on between looking and restoring.
    if (listing.at && listing.at !== this.mode.at) return go(folderAddress(this.bucket, this.prefix, { at: listing.at }), { replace: true });
    this.listing = listing;
    this.draw();
    if (!this.isLetterbox && !listing.isMissing && !this.hasAskedVersioning) void this.loadVersioning();
  }

  /** The list does not wait for this: an available bucket lists its files while its settings have no quorum. */
  async loadVersioning() {
    this.hasAskedVersioning = true;
    const versioning = await readVersioning(this.bucket, this.context.signal).catch(() => this.scope.versioning);
    if (JSON.stringify(versioning) === JSON.stringify(this.scope.versioning)) return;
    this.scope.versioning = versioning;
    lastVersioning.set(this.bucket, versioning);
    this.onSelect(this.grid.selection());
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
    const entries = this.listing.entries.filter((one) => this.mode.at || !isBeingDeleted(this.bucket, one.path));
    this.grid.show(isComplete || !this.isAsListed ? sorted(entries, this.order.by, this.order.isDescending) : entries);
    const isEmpty = isComplete && !entries.length;
    this.empty.hidden = !isEmpty;
    if (isEmpty) fill(this.empty, this.nothing());
  }

  /** What stands where there are no entries. */
  nothing() {
    if (this.isLetterbox) return nothingSeen();
    if (this.listing.isMissing) return noSuchBucket(this.bucket, this.rights.has("create"));
    if (this.listing.refusal || (this.mode.at && !this.filter.value)) return nothingThen(this.listing.refusal);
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
    // A deletion may follow, whose note must not promise a history that has been suspended since.
    if (chosen.length && !this.hasSelection) void this.loadVersioning();
    this.hasSelection = chosen.length > 0;
    this.drawStatus(chosen);
    this.history.draw(this.listing, chosen);
    this.panel.show(chosen.length === 1 && !chosen[0].isFolder ? chosen[0] : null);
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
    const download = this.rights.has("read") && downloadLink(this.bucket, this.prefix, present(chosen), isAll, this.mode);
    fill(this.actions, chosen.length ? present(chosen).length > 0 && [download, rename, remove] : this.bucketActions());
  }

  /** What changes or deletes the whole bucket, in its first folder and for keys that may. */
  bucketActions() {
    if (this.prefix || this.mode.at || this.listing.isMissing || !this.rights.has("admin")) return null;
    const actions = {
      Versioning: () => editVersioning(this.bucket, () => this.loadVersioning()),
      Lifecycle: () => editLifecycle(this.bucket, this.scope.versioning).then(() => this.loadVersioning()),
      CORS: () => editCors(this.bucket),
      "Delete bucket…": () => deleteBucket(this.bucket, this.history.isOffered),
    };
    return Object.entries(actions).map(([text, act]) => h("button", { class: "plain soft", onclick: act }, text));
  }

  /** @param {Entry} entry */
  open(entry) {
    if (entry.isFolder) go(folderAddress(this.bucket, entry.path, this.mode));
    else if (entry.is_delete_marker) this.panel.focus();
    else window.open(entryUrl(this.bucket, entry, this.mode), "_blank", "noopener");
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
    if (one && !one.is_delete_marker) void renameEntry(this.bucket, one, () => this.load(), this.history.isOffered);
  }

  /** @param {Entry[]} chosen */
  remove(chosen) {
    if (!present(chosen).length) return;
    removeEntries(this.bucket, present(chosen), () => this.load(), this.scope.versioning);
    // Here the rows stay, as deleted ones, and Undelete takes the place of Undo.
    if (this.mode.deleted && this.scope.versioning.status === "enabled") void finishDeletions();
    this.draw();
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const target = /** @type {Element} */ (event.target);
    if (target.closest("input, textarea, select, dialog") || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "/") this.filter.focus();
    else if (event.key === "Escape") this.grid.clear();
    else if (event.key === "h" && this.history.isOffered) this.panel.turnTo(!this.panel.showsHistory);
    else if (event.key === "d" && this.history.isOffered) void this.history.toggleDeleted();
    else if (event.key === "t" && this.history.isOffered) void this.history.pickTime();
    else if (!this.mayWrite) return;
    else if (event.key === "u") pickFiles((files) => this.upload(files));
    else if (event.key === "n") newFolder(this.bucket, this.prefix);
    else if (event.key === "F2") this.rename(this.grid.selection());
    else if (event.key === "Delete") this.remove(this.grid.selection());
    else return;
    event.preventDefault();
  }
}
