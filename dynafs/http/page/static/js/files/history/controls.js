/** The controls above a folder that has a history: showing deleted files, and going to a point in time. */

import { call, sentence } from "../../api.js";
import { h, redraw } from "../../element.js";
import { field, timeField } from "../../fields.js";
import { moment } from "../../format.js";
import { icon } from "../../icons.js";
import { ask, noteFailure } from "../../notes.js";
import { Tally } from "../../operations/tally.js";
import { folderAddress, go } from "../../router.js";
import { purgeDeleted, undelete } from "./deleted.js";
import { USE_TRASH, hasHistory } from "./requests.js";
import { chooseChanges, restoreFolder } from "./restore.js";
import { emptyTrash } from "./trash.js";
import { mayPurge, mayRestore } from "./version_actions.js";

/** @typedef {import("../listing.js").FolderListing} FolderListing */
/** @typedef {import("./deleted.js").Target} Target */

const HOUR_MS = 3600 * 1000;

export class HistoryControls {
  /** @param {Scope} scope @param {FolderMode} mode */
  constructor(scope, mode) {
    this.scope = scope;
    this.mode = mode;
    /** @param {string} name of its icon @param {string} label @param {Record<string, any>} attributes */
    const button = (name, label, attributes) => h("button", { "aria-label": label, title: label, ...attributes }, icon(name), h("span", {}, label));
    this.buttons = h(
      "div",
      { class: "history-buttons", hidden: !this.isOffered },
      !mode.at && button("eye", "Show deleted", { "aria-pressed": String(Boolean(mode.deleted)), onclick: () => this.toggleDeleted() }),
      button("clock", "Point in time", { onclick: () => this.pickTime() }),
    );
    this.bar = h("section", { class: mode.at ? "history-bar past" : "history-bar", "aria-label": "What is shown", hidden: !mode.at && !mode.deleted });
  }

  get isOffered() {
    return hasHistory(this.scope);
  }

  /** @param {FolderListing} listing @param {Entry[]} chosen @param {Entry[]} found by a search, beyond the listing */
  draw(listing, chosen, found) {
    this.buttons.hidden = !this.isOffered;
    if (this.mode.at) redraw(this.bar, this.pastBar(listing, chosen));
    else if (this.mode.deleted) redraw(this.bar, this.deletedBar(listing, chosen, found));
  }

  /** @param {FolderListing} listing @param {Entry[]} chosen */
  pastBar(listing, chosen) {
    const { scope } = this;
    const { at } = listing;
    const { status, trash_s } = scope.versioning;
    const isUndoable = status === "enabled" || Boolean(trash_s);
    const isRestorable = at && mayRestore(scope);
    const label = chosen.length > 1 || chosen[0]?.isFolder === false ? "Restore selected…" : "Restore folder…";
    const restore = isRestorable && isUndoable && h("button", { class: "primary", onclick: () => this.restore(at, chosen).catch(noteFailure) }, label);
    return [
      h("p", { class: "grow" }, at && ["As of ", h("strong", {}, moment(Date.parse(at))), " · read-only"]),
      h("div", { class: "actions" }, h("a", { class: "button", href: folderAddress(scope.bucket, scope.prefix) }, "Back to now"), restore),
      isRestorable && !isUndoable && status === "suspended" && h("p", {}, "Without the trash, a folder can be restored only while versioning is on."),
      ...gaps(listing, "not shown: no version of that time is kept"),
    ];
  }

  /** @param {string} at @param {Entry[]} chosen */
  async restore(at, chosen) {
    const selection = this.scope.may(USE_TRASH) ? await chooseChanges(this.scope, at) : {};
    if (selection) await restoreFolder(this.scope, at, selection, chosen);
  }

  /** @param {FolderListing} listing @param {Entry[]} chosen @param {Entry[]} found */
  deletedBar(listing, chosen, found) {
    const { scope } = this;
    const { status, trash_s } = scope.versioning;
    // "All" must not reach what the filter hides.
    /** @type {(Target & Partial<Entry>)[]} */
    const all = listing.begins ? [...listing.entries, ...found] : [{ path: scope.prefix, isFolder: true }];
    const targets = (chosen.length ? chosen : all).filter((one) => one.isFolder || one.is_delete_marker);
    /** @param {string} label @param {Target[]} some @param {() => Promise<unknown>} act */
    const button = (label, some, act) => h("button", { disabled: !some.length, onclick: () => act().catch(noteFailure).then(scope.onchanged) }, label);
    const versioned = targets.filter((one) => !one.ended);
    const actions = [
      mayRestore(scope) && button(chosen.length ? "Undelete" : "Undelete all…", targets, () => undelete(scope, targets)),
      status !== "off" && mayPurge(scope) && button("Purge deleted…", versioned, () => purgeDeleted(scope, versioned)),
      Boolean(trash_s) && scope.isOperator && chosen.length === 1 && button("Erase from trash…", chosen, () => emptyTrash(scope.bucket, chosen[0].path)),
    ];
    return [h("p", { class: "grow" }, "Deleted objects and their folders are shown too."), h("div", { class: "actions" }, actions), ...gaps(listing, "deleted, and no longer kept")];
  }

  toggleDeleted() {
    go(folderAddress(this.scope.bucket, this.scope.prefix, this.mode.deleted ? {} : { deleted: true }));
  }

  async pickTime() {
    const { bucket, prefix } = this.scope;
    const time = pastField(Date.parse(this.mode.at ?? "") || Date.now() - HOUR_MS);
    const read = async () => {
      const at = new Date(time.read()).toISOString();
      // The node judges the time while it can still be corrected.
      await call("GET", `/v1/files/${encodeURIComponent(bucket)}`, { query: { prefix, at, limit: 1 } });
      return at;
    };
    const content = [field(`Time (${time.zone})`, time.input), h("p", { class: "soft" }, "Nothing changes until you choose to restore.")];
    const at = await ask({ title: "Show this folder as it was", content, submit: "Show", read });
    if (at) go(folderAddress(bucket, prefix, { at }));
  }
}

/** Times are shown in whole seconds, so one that is typed in includes all of its second. @param {number} unixMs */
export function pastField(unixMs) {
  const time = timeField(unixMs);
  const read = () => (time.read() === unixMs ? unixMs : Math.max(time.read(), Math.min(time.read() + 999, Date.now())));
  return { ...time, read };
}

/** What a listing of the past lacks. @param {FolderListing} listing @param {string} words for its unavailable objects */
function gaps({ warnings, unavailable }, words) {
  const missing = new Tally();
  for (const path of unavailable) missing.add("unavailable", path);
  return [...[...warnings].map((text) => h("p", {}, sentence(text))), missing.total > 0 && missing.show({ unavailable: words })];
}
