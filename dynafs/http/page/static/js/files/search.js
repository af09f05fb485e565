/**
 * The entries of a folder whose names contain a text, in any case, and such objects in its subfolders.
 *
 * Folders are no objects, so only the folder's own listing has them. That is read in bounded steps, of which the search
 * keeps only the matches, and says how far it got. `subfolder_search.js` then finds the objects.
 */

import { ApiError, hasStatus } from "../api.js";
import { h, redraw } from "../element.js";
import { counted } from "../format.js";
import { escaped } from "../text.js";
import { FolderListing, STEP_MAX, WHOLE_MAX } from "./listing.js";
import { SubfolderSearch } from "./subfolder_search.js";

/** @typedef {import("./listing.js").Cursors} Cursors */
/** @typedef {{start: Cursors | null, next: Cursors | null, count: number, last: string, matches: Entry[]}} Page start, next: cursors; last: a path */

const TYPING_PAUSE_MS = 150;

/** A name is found as it is shown, escapes included. Upper case also equates "ß" with "ss". @param {string} text */
const folded = (text) => escaped(text).toLowerCase().toUpperCase().normalize();

export class FolderSearch {
  /** @param {Scope} scope @param {FolderMode} mode @param {() => void} onfound */
  constructor(scope, mode, onfound) {
    this.scope = scope;
    this.mode = mode;
    this.onfound = onfound;
    this.text = "";
    /** what has been searched @type {Page[]} */
    this.pages = [];
    this.below = new SubfolderSearch(scope, mode, "");
    /** matches that were on the screen already, until there are pages @type {Entry[]} */
    this.known = [];
    /** whether it went beyond the first step, and is too costly to repeat for every change */
    this.isExtended = false;
    this.isRunning = false;
    this.failure = "";
    this.work = new AbortController();
    this.bar = h("section", { class: "history-bar search-bar", "aria-label": "Search", hidden: true });
    scope.signal.addEventListener("abort", () => this.work.abort());
  }

  get isComplete() {
    return !this.text || (this.isListed && this.below.isComplete);
  }

  /** Whether all of the folder's own entries have been read. */
  get isListed() {
    return this.pages.at(-1)?.next === null;
  }

  /** @param {FolderListing} listing @returns {Entry[]} the matches that it does not cover */
  beyond({ prefix, begins }) {
    const listed = this.pages.length ? this.pages.flatMap((page) => page.matches) : this.known;
    const unique = new Map([...this.below.matches, ...listed].map((one) => [one.path, one]));
    return [...unique.values()].filter((one) => one.place || !one.path.startsWith(prefix + begins));
  }

  /** @param {string} text empty ends the search @param {Entry[]} shown */
  begin(text, shown) {
    this.text = text;
    this.pages = [];
    this.below = new SubfolderSearch(this.scope, this.mode, text);
    this.known = this.matching(shown);
    this.isExtended = false;
    return this.run(async (signal) => {
      if (!text) return;
      await new Promise((resolve) => setTimeout(resolve, TYPING_PAUSE_MS));
      await this.scan(this.pages, WHOLE_MAX, signal);
      await this.scanBelow(this.below, WHOLE_MAX, signal);
    });
  }

  extend() {
    this.isExtended = true;
    return this.run(async (signal) => {
      await this.scan(this.pages, STEP_MAX, signal);
      await this.scanBelow(this.below, WHOLE_MAX, signal);
    });
  }

  /** Bring the matches up to date. An extended search lists only the pages that had some. */
  async refresh() {
    if (!this.text) return;
    await this.run(async (signal) => {
      if (!this.isExtended) this.pages = await this.scan([], WHOLE_MAX, signal);
      else for (const page of this.pages.filter((one) => one.matches.length)) page.matches = await this.reread(page, signal);
      const below = new SubfolderSearch(this.scope, this.mode, this.text);
      await this.scanBelow(below, Math.max(WHOLE_MAX, this.below.matches.length), signal);
      this.below = below;
    });
  }

  /** @param {SubfolderSearch} below @param {number} max @param {AbortSignal} signal */
  scanBelow(below, max, signal) {
    return below.scan(max, (entries) => this.matching(entries), signal, () => {
      if (below.cursor) this.isExtended = true;
      // The matches of an earlier search stay on the screen until this one has as many.
      if (below.matches.length >= this.below.matches.length) this.below = below;
      this.drawBar();
      this.onfound();
    });
  }

  /** Replace the work that is under way. @param {(signal: AbortSignal) => Promise<unknown>} act */
  async run(act) {
    if (this.scope.signal.aborted) return;
    this.work.abort();
    this.work = new AbortController();
    const { signal } = this.work;
    this.isRunning = true;
    this.failure = "";
    this.drawBar();
    try {
      await act(signal);
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ApiError)) throw error;
      // The folder itself says that its bucket is missing.
      if (!hasStatus(error, 404)) this.failure = error.message;
    }
    if (!signal.aborted) this.stop();
  }

  stop() {
    this.work.abort();
    this.isRunning = false;
    this.drawBar();
    this.onfound();
  }

  /** Add the following pages, up to `max` entries or a list full of matches. @param {Page[]} pages @param {number} max @param {AbortSignal} signal */
  async scan(pages, max, signal) {
    let searched = 0;
    let found = 0;
    while (pages.at(-1)?.next !== null && searched < max && found < WHOLE_MAX) {
      const page = await this.read(pages.at(-1)?.next ?? null, signal);
      pages.push(page);
      searched += page.count;
      found += page.matches.length;
      this.drawBar();
      if (page.matches.length) this.onfound();
    }
    return pages;
  }

  /** New entries may have pushed some of a page's into the next one. @param {Page} old @param {AbortSignal} signal */
  async reread(old, signal) {
    let page = await this.read(old.start, signal);
    const { matches } = page;
    while (page.next !== null && page.last < old.last) {
      page = await this.read(page.next, signal);
      matches.push(...page.matches);
    }
    return matches;
  }

  /** @param {Cursors | null} start @param {AbortSignal} signal @returns {Promise<Page>} */
  async read(start, signal) {
    const listing = new FolderListing(this.scope.bucket, this.scope.prefix, "", this.mode, this.scope.versioning);
    listing.cursor = start;
    await listing.more(signal);
    signal.throwIfAborted();
    const { entries, cursor } = listing;
    return { start, next: cursor, count: entries.length, last: entries.at(-1)?.path ?? "", matches: this.matching(entries) };
  }

  /** @param {Entry[]} entries */
  matching(entries) {
    const wanted = folded(this.text);
    return wanted ? entries.filter((one) => folded(one.name).includes(wanted)) : [];
  }

  drawBar() {
    this.bar.hidden = !this.failure && !this.isExtended && !this.below.isRefused && (this.isListed || !this.pages.length);
    if (this.bar.hidden) return redraw(this.bar);
    const failure = this.failure && h("span", { class: "bad" }, `The search failed. ${this.failure} `);
    redraw(this.bar, h("p", { class: "grow", role: "status" }, failure, this.reachInWords()), h("div", { class: "actions" }, this.button()));
  }

  reachInWords() {
    const { below } = this;
    const objects = `${below.isComplete ? "all" : "the first"} ${counted(below.searched, "object")}`;
    const reach = below.isRefused ? "Your key may not search subfolders." : `Searched ${objects} here and in subfolders.`;
    const last = !this.isListed && this.pages.filter((page) => page.count).at(-1)?.last.slice(this.scope.prefix.length);
    const missed = below.isComplete && !below.isRefused ? "Folders" : "Names";
    const unread = last && `${missed} after “${last}” may be missing, unless they begin exactly with “${this.text}”.`;
    return [reach, unread, this.isExtended && !this.isRunning && "Later changes may be missing."].filter(Boolean).join(" ");
  }

  button() {
    if (this.isRunning && this.isExtended) return h("button", { onclick: () => this.stop() }, "Stop");
    if (this.isComplete || !this.pages.length) return h("button", { onclick: () => this.begin(this.text, []) }, "Search again");
    return h("button", { onclick: () => this.extend() }, "Search further");
  }
}
