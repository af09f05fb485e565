/** One folder: its address, its entries, and what can be done with them. */

import { accessAt } from "../access/allowed.js";
import { showAccess } from "../access/folder_access.js";
import { waysDown } from "../access/home.js";
import { publicBadge } from "../access/public.js";
import { ApiError, rooted } from "../api.js";
import { fill, h, redraw, setTitle } from "../element.js";
import { counted, size } from "../format.js";
import { Grid } from "../grid.js";
import { icon } from "../icons.js";
import { setStale } from "../liveness.js";
import { noteFailure } from "../notes.js";
import { journal, refuseConflicts } from "../operations/journal.js";
import { follow, pollQuietly } from "../repeat.js";
import { folderAddress, folderMode, go, settingsAddress } from "../router.js";
import { mayUse } from "../session.js";
import { dropZone, pickFiles, pickFolder } from "../transfers/picking.js";
import { hasSettings } from "./bucket_settings.js";
import { newFolder } from "./changes.js";
import { copyEntries } from "./copying.js";
import { needsKey } from "./encryption.js";
import { breadcrumb, cells, downloadLink, entryUrl, noSuchBucket, nothingAllowed, nothingFound, nothingHere, nothingSeen, nothingThen } from "./folder_parts.js";
import { measureFolder, sizeButton } from "./folder_size.js";
import { HistoryControls } from "./history/controls.js";
import { UNVERSIONED, readKeeping } from "./history/requests.js";
import { isImporting, showImport } from "./importing.js";
import { FolderListing, WHOLE_MAX, sorted } from "./listing.js";
import { dragToFolders, moveEntries } from "./moving.js";
import { FilePanel } from "./panel.js";
import { placesFor, takenPaths } from "./places.js";
import { removeEntries } from "./removing.js";
import { hasConditions, policyOf } from "./unchanged.js";
import { FolderSearch } from "./search.js";
import { shareButton } from "./share.js";

const COLUMNS = [
  ["name", "Name"],
  ["size", "Size"],
  ["time", "Changed"],
];

/** By bucket, so that its controls do not flicker from folder to folder. @type {Map<string, Versioning>} */
const lastVersioning = new Map();

/** @param {import("../main.js").Context} context */
export async function showFolder(context) {
  const { route, view, signal } = context;
  const [bucket, ...folders] = route.parts;
  // A folder may have an empty name: that of "a//b.txt" has one.
  const prefix = folders.join("/").replace(/[^/]$/, "$&/");
  setTitle(folders.filter(Boolean).at(-1) ?? bucket);
  const access = await accessAt(bucket, prefix, signal);
  if (!signal.aborted) new Folder(context, bucket, prefix, access).start(view);
}

/** @param {Entry[]} entries @returns {Entry[]} those that are not deleted */
const present = (entries) => entries.filter((one) => !one.is_delete_marker);

class Folder {
  /** @param {import("../main.js").Context} context @param {string} bucket @param {string} prefix @param {import("../access/allowed.js").Access} access */
  constructor(context, bucket, prefix, access) {
    this.context = context;
    this.bucket = bucket;
    this.prefix = prefix;
    this.access = access;
    const { may } = access;
    this.mode = folderMode(context.route);
    /** @type {import("./history/requests.js").Scope} */
    this.scope = { bucket, prefix, may, isOperator: mayUse(context.session, "keys"), versioning: lastVersioning.get(bucket) ?? UNVERSIONED, onchanged: () => this.onOwnChange(), signal: context.signal };
    this.history = new HistoryControls(this.scope, this.mode);
    this.mayList = may(this.mode.at || this.mode.deleted ? "s3:ListBucketVersions" : "s3:ListBucket");
    this.mayWrite = may("s3:PutObject") && !this.mode.at;
    this.mayDelete = this.mayList && may("s3:DeleteObject") && !this.mode.at;
    this.mayMove = this.mayWrite && this.mayDelete && may("s3:GetObject");
    this.mayCopy = this.mayList && may("s3:GetObject") && !this.mode.at;
    this.mayGrant = this.scope.isOperator && !this.mode.at;
    this.badge = publicBadge(bucket, prefix, context.signal);
    this.listing = new FolderListing(bucket, prefix);
    /** what replaces the listing as soon as it is loaded */
    this.next = this.listing;
    this.search = new FolderSearch(this.scope, this.mode, () => this.draw());
    /** of the folders that have been counted, by path @type {Map<string, import("./folder_size.js").FolderSize>} */
    this.sizes = new Map();
    /** @type {Promise<void> | undefined} */
    this.versioningLoad = undefined;
    this.order = { by: "name", isDescending: false };
    this.status = h("span", { class: "soft", role: "status" });
    this.actions = h("div", { class: "actions" });
    this.columns = h("div", { class: "grid-head" });
    this.empty = h("div", { class: "folder-empty", hidden: true });
    this.filter = h("input", {
      type: "search", placeholder: "Search", "aria-label": "Search this folder and its subfolders",
      oninput: () => this.onSearch(), spellcheck: "false",
    });
    /** @type {Grid<Entry>} */
    this.grid = new Grid({
      label: `Objects in ${bucket}/${prefix}`,
      id: (entry) => entry.path,
      cells: (entry) => cells(entry, entry.isFolder && this.mayList && sizeButton(this.sizes.get(entry.path), () => this.measure(entry.path))),
      folder: (entry) => (entry.isFolder ? entry.path : undefined),
      onopen: (entry) => this.open(entry),
      onselect: (chosen) => this.onSelect(chosen),
      onall: () => this.loadAll(),
      onend: () => this.loadMore(),
    });
    const mayInspect = mayUse(context.session, "cluster");
    this.panel = new FilePanel(this.scope, { at: this.mode.at, mayInspect, onclose: () => this.grid.clear(), list: this.grid.element });
  }

  /** @param {HTMLElement} view */
  start(view) {
    const upload = h("button", { class: "primary", onclick: () => pickFiles((files) => this.upload(files)) }, icon("upload"), "Upload");
    const uploadFolder = h("button", { class: "primary", onclick: () => pickFolder((files) => this.upload(files)) }, icon("folderUp"), "Upload folder");
    const add = h("button", { onclick: () => newFolder(this.bucket, this.prefix) }, icon("folderAdd"), "New folder");
    const head = h("header", { class: "view-head" }, breadcrumb(this.bucket, this.prefix, this.mode), this.mayList && this.filter, this.history.buttons, this.mayWrite && h("div", { class: "adding" }, add, upload, uploadFolder));
    const list = h("div", { class: "folder-list" }, this.columns, this.grid.element, this.empty, h("footer", {}, this.status, this.actions));
    const body = h("div", { class: "folder" }, list, this.panel.element);
    fill(view, head, this.badge.element, this.history.bar, this.search.bar, body);
    if (this.mayWrite) dropZone(body, this.bucket, this.prefix, (files, folder) => this.upload(files, folder), this.context.signal);
    if (this.mayMove) dragToFolders(view, this.bucket, () => present(this.grid.dragged()), this.context.signal);
    document.addEventListener("keydown", (event) => this.onKey(event), { signal: this.context.signal });
    this.context.transfers.onstored(({ bucket, path }) => {
      if (bucket === this.bucket && path.startsWith(this.prefix)) this.reloadSoon();
    }, this.context.signal);
    journal.addEventListener("end", this.scope.onchanged, { signal: this.context.signal });
    this.drawColumns();
    if (!this.mayList || this.mode.at) void this.load();
    else if (!this.access.mayWatch) pollQuietly(() => this.keepUp(), this.context.signal);
    else follow(() => this.keepUp(), { watch: "files", bucket: this.bucket }, this.context.signal);
    this.grid.element.focus();
  }

  onSearch() {
    void this.search.begin(this.filter.value, this.grid.items);
    void this.load();
  }

  async keepUp() {
    await Promise.all([this.load(), !this.search.isExtended && this.search.refresh()]);
  }

  onOwnChange() {
    this.sizes.clear();
    void this.search.refresh();
    void this.load();
  }

  async load() {
    // These settings say where deleted objects are listed.
    if (this.mayList && this.mode.deleted) await (this.versioningLoad ??= this.loadVersioning());
    const listing = new FolderListing(this.bucket, this.prefix, this.filter.value, this.mode, this.scope.versioning);
    if (!this.mayList) listing.showOnly(waysDown(this.access, this.prefix));
    this.next = listing;
    try {
      await listing.all(this.context.signal, WHOLE_MAX);
      // What was loaded on the way down stays, also if that was just now.
      while (!listing.isComplete && (!this.isAsListed || listing.entries.length < this.listing.entries.length)) await listing.more(this.context.signal);
    } catch (error) {
      if (isImporting(error)) return showImport(this.context, error);
      // Files can be dropped here all the same: the first one makes the bucket.
      if (error instanceof ApiError && error.status === 404) listing.isMissing = true;
      else if (error instanceof ApiError && this.mode.at) listing.refusal = error.message;
      else {
        noteFailure(error);
        setStale(this, "This folder could not be loaded, so what is shown may be old.", this.context.signal);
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
    setStale(this, "");
    this.draw();
    if (this.mayList && !listing.isMissing) this.versioningLoad ??= this.loadVersioning();
  }

  /** The usual list does not wait for this: an available bucket lists its files while its settings have no quorum. */
  async loadVersioning() {
    const versioning = await readKeeping(this.bucket, this.context.signal).catch(() => this.scope.versioning);
    if (JSON.stringify(versioning) === JSON.stringify(this.scope.versioning)) return;
    this.scope.versioning = versioning;
    lastVersioning.set(this.bucket, versioning);
    this.onSelect(this.grid.selection());
  }

  /** Load again when uploads into this folder have paused for a moment. */
  reloadSoon() {
    clearTimeout(this.timer);
    this.timer = setTimeout(this.scope.onchanged, 300);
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
    const entries = [...this.search.beyond(this.listing), ...this.listing.entries];
    for (const one of entries) if (one.isFolder) one.size_bytes = this.sizes.get(one.path)?.bytes ?? 0;
    this.grid.show(isComplete || !this.isAsListed ? sorted(entries, this.order.by, this.order.isDescending) : entries);
    const isEmpty = isComplete && !entries.length;
    this.empty.hidden = !isEmpty;
    // A drop is lost if the element under the pointer has just been replaced.
    const nothing = isEmpty && this.nothing();
    if (nothing && !nothing.isEqualNode(this.empty.firstChild)) fill(this.empty, nothing);
  }

  /** What stands where there are no entries. */
  nothing() {
    if (!this.mayList) return this.mayWrite ? nothingSeen() : nothingAllowed();
    if (this.listing.isMissing) return noSuchBucket(this.bucket, this.scope.may("s3:CreateBucket"));
    if (this.listing.refusal || (this.mode.at && !this.filter.value)) return nothingThen(this.listing.refusal);
    return this.filter.value ? nothingFound(this.search) : nothingHere(this.bucket, this.prefix, this.mayWrite);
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
    this.history.draw(this.listing, chosen, this.search.beyond(this.listing));
    this.panel.show(chosen.length === 1 && !chosen[0].isFolder ? chosen[0] : null);
  }

  /** @param {Entry[]} chosen */
  drawStatus(chosen) {
    const { entries, isComplete } = this.listing;
    const bytes = chosen.reduce((sum, one) => sum + one.size_bytes, 0);
    const isPartial = chosen.some((one) => one.isFolder && !this.sizes.get(one.path)?.isComplete);
    const shown = this.grid.items.length;
    const all = `${counted(shown, "entry", "entries")}${isComplete && this.search.isComplete ? "" : " so far"}`;
    if (this.listing.isMissing || !this.mayList) fill(this.status, shown > 0 && "Only the folders of your key are shown");
    else fill(this.status, chosen.length ? `${counted(chosen.length, "selected", "selected")}${bytes ? ` · ${isPartial ? "≥ " : ""}${size(bytes)}` : ""}` : all);
    const remove = this.mayDelete && h("button", { class: "plain", onclick: () => this.remove(chosen) }, icon("remove"), "Delete");
    const rename = this.mayMove && h("button", { class: "plain", onclick: () => this.rename(chosen) }, icon("edit"), chosen.length === 1 ? "Rename" : "Move");
    const isAll = isComplete && !this.filter.value && chosen.length === entries.length;
    const download = this.mayList && this.scope.may(this.mode.at ? "s3:GetObjectVersion" : "s3:GetObject") && downloadLink(this.bucket, this.prefix, present(chosen), isAll, this.mode);
    const access = this.mayGrant && chosen.length === 1 && chosen[0].isFolder && h("button", { class: "plain wide", onclick: () => this.editAccess() }, icon("keys"), "Access");
    const share = !this.mode.at && chosen.length === 1 && chosen[0].isFolder && shareButton(this.scope, chosen[0].path, { class: "plain wide" });
    const copy = this.mayCopy && h("button", { class: "plain", onclick: () => this.copy(chosen) }, icon("copy"), "Copy");
    const isFolder = !chosen.length || (chosen.length === 1 && chosen[0].isFolder);
    const measure = isFolder && this.mayList && !this.listing.isMissing && h("button", { class: "plain wide", onclick: () => this.measure(this.chosenFolder) }, icon("files"), "Folder size");
    redraw(this.actions, measure, chosen.length ? present(chosen).length > 0 && [access, share, download, copy, rename, remove] : this.settings());
  }

  /** The folder's access and the bucket's settings, as far as the key may use them. */
  settings() {
    if (this.mode.at || this.listing.isMissing) return null;
    return [
      this.mayGrant && h("button", { onclick: () => this.editAccess() }, icon("keys"), "Access"),
      shareButton(this.scope, this.prefix),
      (hasSettings(this.scope.may) || mayUse(this.context.session, "trash")) && h("a", { class: "button", href: settingsAddress(this.bucket) }, icon("settings"), "Bucket settings"),
    ];
  }

  /** The path of the selected folder, or else of this one. */
  get chosenFolder() {
    const chosen = this.grid.selection();
    return chosen.length === 1 && chosen[0].isFolder ? chosen[0].path : this.prefix;
  }

  /** @param {string} folder */
  async measure(folder) {
    const total = await measureFolder(this.bucket, folder, this.mode.at);
    if (total) this.sizes.set(folder, total);
    this.draw();
    this.grid.element.focus();
  }

  async editAccess() {
    await showAccess(this.bucket, this.chosenFolder).catch(noteFailure);
    await this.badge.update();
  }

  /** @param {Entry} entry */
  open(entry) {
    if (entry.isFolder) go(folderAddress(this.bucket, entry.path, this.mode));
    else if (entry.is_delete_marker || needsKey(entry)) this.panel.focus();
    else window.open(rooted(entryUrl(this.bucket, entry, this.mode)), "_blank", "noopener");
  }

  /** @param {import("../transfers/picking.js").PickedFile[]} files @param {string} [folder] */
  async upload(files, folder = this.prefix) {
    const paths = files.map(({ path }) => folder + path);
    try {
      refuseConflicts(paths.map((path) => `${this.bucket}/${path}`));
      if (!this.mayList) return this.context.transfers.add(this.bucket, folder, files, true);
      const { places, replaced } = (await placesFor(this.bucket, paths, await takenPaths(this.bucket, folder, paths), "Upload")) ?? {};
      if (!places) return;
      const placed = files.map(({ file, path }) => ({ file, path: places.get(folder + path) ?? "", etag: replaced?.get(folder + path) }));
      this.context.transfers.add(this.bucket, "", placed.filter(({ path }) => path), hasConditions(await policyOf(this.bucket)));
    } catch (error) {
      noteFailure(error);
    }
  }

  /** @param {Entry[]} chosen */
  copy(chosen) {
    if (present(chosen).length) void copyEntries(this.bucket, this.prefix, present(chosen)).catch(noteFailure);
  }

  /** @param {Entry[]} chosen */
  rename(chosen) {
    if (present(chosen).length) void moveEntries(this.bucket, this.prefix, present(chosen), this.history.isOffered).catch(noteFailure);
  }

  /** @param {Entry[]} chosen */
  remove(chosen) {
    if (present(chosen).length) void removeEntries(this.scope, present(chosen)).catch(noteFailure);
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const target = /** @type {Element} */ (event.target);
    if (target.closest("input, textarea, select, dialog") || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "/") this.filter.focus();
    else if (event.key === "Escape") this.grid.clear();
    else if (event.key === "h" && this.history.isOffered) this.panel.turnTo(!this.panel.showsHistory);
    else if (event.key === "d" && this.history.isOffered) this.history.toggleDeleted();
    else if (event.key === "t" && this.history.isOffered) void this.history.pickTime();
    else if (event.key === "a" && this.mayGrant) void this.editAccess();
    else if (event.key === "u" && this.mayWrite) pickFiles((files) => this.upload(files));
    else if (event.key === "f" && this.mayWrite) pickFolder((files) => this.upload(files));
    else if (event.key === "n" && this.mayWrite) newFolder(this.bucket, this.prefix);
    else if (event.key === "s" && this.mayList) void this.measure(this.chosenFolder);
    else if (event.key === "c" && this.mayCopy) this.copy(this.grid.selection());
    else if (event.key === "F2" && this.mayMove) this.rename(this.grid.selection());
    else if (event.key === "Delete" && this.mayDelete && !event.repeat) this.remove(this.grid.selection());
    else return;
    event.preventDefault();
  }
}
