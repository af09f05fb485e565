/**
 * A list of rows that stays quick with 100,000 of them: only those in sight are elements.
 *
 * One row has the focus, several may be selected: arrows, Home, End, Page Up and Down move; Shift extends; Space and
 * Ctrl+click toggle; Ctrl+A selects all; Enter opens. On a touch screen, a tap opens a folder, and each row has a box to select it.
 */

import { h, redraw } from "./element.js";

/** Rows made beyond each edge of what is in sight. */
const MARGIN = 8;

/**
 * @template T
 * @typedef {object} GridOptions
 * @property {string} label
 * @property {(item: T) => string} id unique
 * @property {(item: T) => HTMLElement[]} cells
 * @property {(item: T) => string | undefined} [folder] the path of an item that others can be dragged onto
 * @property {(item: T) => void} onopen
 * @property {(chosen: T[]) => void} onselect
 * @property {() => Promise<void>} [onall] everything is to be selected: loads the items that are missing
 * @property {() => void} [onend] the last rows are in sight
 */

/** @template T */
export class Grid {
  /** @param {GridOptions<T>} options */
  constructor(options) {
    this.options = options;
    /** @type {T[]} */
    this.items = [];
    /** @type {Set<string>} */
    this.chosen = new Set();
    this.at = 0;
    this.anchor = 0;
    /** the row of the last single click; the second half of a double tap may land in the next folder */
    this.clicked = NaN;
    /** @type {T[]} */
    this.inHand = [];
    this.spacer = h("div", { class: "grid-rows", role: "presentation" });
    this.element = h(
      "div",
      {
        class: "grid", role: "grid", tabindex: "0", "aria-label": options.label, "aria-multiselectable": "true",
        onscroll: () => this.draw(), onkeydown: (/** @type {KeyboardEvent} */ event) => this.onKey(event),
        onclick: (/** @type {MouseEvent} */ event) => this.onClick(event),
        ondblclick: (/** @type {MouseEvent} */ event) => this.rowOf(event) === this.clicked && this.open(),
      },
      this.spacer,
    );
    new ResizeObserver(() => this.draw()).observe(this.element);
  }

  /** Rows are higher for fingers. */
  get rowHeightPx() {
    return parseFloat(getComputedStyle(document.documentElement).getPropertyValue("--row"));
  }

  /** @param {T[]} items */
  show(items) {
    [this.at, this.anchor] = [this.at, this.anchor].map((index) => this.placeIn(items, index));
    this.items = items;
    const known = new Set(items.map(this.options.id));
    for (const id of this.chosen) if (!known.has(id)) this.chosen.delete(id);
    this.element.setAttribute("aria-rowcount", String(items.length));
    this.spacer.style.height = `calc(${items.length} * var(--row))`;
    this.draw();
    this.options.onselect(this.selection());
  }

  /** @param {T[]} items @param {number} index of an item until now @returns {number} where it is in others, or what took its place */
  placeIn(items, index) {
    const id = index < this.items.length ? this.options.id(this.items[index]) : "";
    const place = items.findIndex((one) => this.options.id(one) === id);
    return place < 0 ? Math.max(0, Math.min(index, items.length - 1)) : place;
  }

  /** @returns {T[]} */
  selection() {
    return this.chosen.size ? this.items.filter((item) => this.chosen.has(this.options.id(item))) : [];
  }

  /** Make the rows that are in sight. Those that stay keep their elements, or a click or drag on them would be lost. */
  draw() {
    const { scrollTop, clientHeight } = this.element;
    const first = Math.max(0, Math.floor(scrollTop / this.rowHeightPx) - MARGIN);
    const stop = Math.min(this.items.length, Math.ceil((scrollTop + clientHeight) / this.rowHeightPx) + MARGIN);
    redraw(this.spacer, this.items.slice(first, stop).map((item, i) => this.row(item, first + i)));
    this.element.setAttribute("aria-activedescendant", this.items.length ? `row-${this.at}` : "");
    if (stop >= this.items.length) this.options.onend?.();
  }

  /** @param {T} item @param {number} index @returns {HTMLElement} */
  row(item, index) {
    const isChosen = this.chosen.has(this.options.id(item));
    const row = h(
      "div",
      {
        class: index === this.at ? "grid-row current" : "grid-row", role: "row", id: `row-${index}`,
        "aria-rowindex": index + 1, "aria-selected": String(isChosen), "data-index": index, "data-key": `${index} ${this.options.id(item)}`,
        draggable: "true", "data-folder": this.options.folder?.(item), ondragstart: () => this.beginDrag(index),
      },
      h("span", { class: "tick", "aria-hidden": "true" }),
      this.options.cells(item),
    );
    row.style.top = `calc(${index} * var(--row))`;
    return row;
  }

  /** @param {number} index @param {{extend?: boolean, toggle?: boolean}} [how] */
  choose(index, { extend = false, toggle = false } = {}) {
    if (!this.items.length) return;
    this.at = Math.max(0, Math.min(index, this.items.length - 1));
    const id = this.options.id(this.items[this.at]);
    if (extend) {
      const [from, to] = [Math.min(this.anchor, this.at), Math.max(this.anchor, this.at)];
      this.chosen = new Set(this.items.slice(from, to + 1).map(this.options.id));
    } else if (toggle) {
      if (!this.chosen.delete(id)) this.chosen.add(id);
      this.anchor = this.at;
    } else {
      this.chosen = new Set([id]);
      this.anchor = this.at;
    }
    this.bringIntoView();
    this.draw();
    this.options.onselect(this.selection());
  }

  /** Drag the selection, or a row outside of it alone. @param {number} index */
  beginDrag(index) {
    const item = this.items[index];
    this.inHand = this.chosen.has(this.options.id(item)) ? this.selection() : [item];
  }

  /** @returns {T[]} */
  dragged() {
    return this.inHand;
  }

  async chooseAll() {
    await this.options.onall?.();
    this.chosen = new Set(this.items.map(this.options.id));
    this.draw();
    this.options.onselect(this.selection());
  }

  clear() {
    this.chosen.clear();
    this.draw();
    this.options.onselect([]);
  }

  open() {
    const item = this.items[this.at];
    if (item) this.options.onopen(item);
  }

  bringIntoView() {
    const top = this.at * this.rowHeightPx;
    const { scrollTop, clientHeight } = this.element;
    if (top < scrollTop) this.element.scrollTop = top;
    else if (top + this.rowHeightPx > scrollTop + clientHeight) this.element.scrollTop = top + this.rowHeightPx - clientHeight;
  }

  /** @param {MouseEvent} event @returns {number} */
  rowOf(event) {
    const row = /** @type {Element} */ (event.target).closest(".grid-row");
    return row instanceof HTMLElement ? Number(row.dataset.index) : -1;
  }

  /** @param {MouseEvent} event */
  onClick(event) {
    const index = this.rowOf(event);
    if (index < 0 || event.detail > 1 || /** @type {Element} */ (event.target).closest("a, button")) return;
    this.clicked = index;
    const isBox = /** @type {Element} */ (event.target).closest(".tick") !== null;
    const isTap = /** @type {PointerEvent} */ (event).pointerType === "touch";
    if (isTap && !isBox && this.options.folder?.(this.items[index]) !== undefined) this.options.onopen(this.items[index]);
    else this.choose(index, { extend: event.shiftKey, toggle: event.ctrlKey || event.metaKey || isBox });
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const page = Math.max(1, Math.floor(this.element.clientHeight / this.rowHeightPx) - 1);
    const last = this.items.length - 1;
    /** @type {Record<string, number>} */
    const moves = {
      ArrowDown: this.at + 1, ArrowUp: this.at - 1, PageDown: this.at + page, PageUp: this.at - page, Home: 0, End: last,
    };
    if (event.key in moves) this.choose(moves[event.key], { extend: event.shiftKey });
    else if (event.key === " ") this.choose(this.at, { toggle: true });
    else if (event.key === "Enter") this.open();
    else if (event.key === "a" && (event.ctrlKey || event.metaKey)) void this.chooseAll();
    else return;
    event.preventDefault();
  }
}
