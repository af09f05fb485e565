/** The frame of the lists under Keys: tabs, a filter, and rows that are drawn a page at a time. */

import { mayManageKeys } from "../access/allowed.js";
import { fill, h, redraw, setTitle } from "../element.js";
import { textInput } from "../fields.js";
import { count } from "../format.js";
import { icon } from "../icons.js";
import { noteFailure } from "../notes.js";

const PAGE_ROWS = 100;
const TABS = { Keys: "/ui/keys", Groups: "/ui/keys/groups", Policies: "/ui/keys/policies", "Single sign-on": "/ui/keys/sign-on" };

/** @typedef {() => Promise<void>} Draw reads a list again */
/** @typedef {{words: (string | undefined)[], row: () => HTMLElement}} Item `words` are what the filter finds it by */

/** @param {string} label of the filter @param {(draw: Draw) => Promise<Item[]>} load @param {Child} nothing stands for an empty list */
export function filteredList(label, load, nothing) {
  /** @type {Item[]} */
  let items = [];
  let rowsMax = PAGE_ROWS;
  const body = h("div", { class: "stack" });
  const show = (/** @type {number} */ wanted) => {
    rowsMax = wanted;
    const text = filter.value.trim().toLowerCase();
    const found = items.filter(({ words }) => words.some((word) => word?.toLowerCase().includes(text)));
    const more = found.length > rowsMax && h("button", { onclick: () => show(rowsMax + PAGE_ROWS) }, `Show more (${count(found.length - rowsMax)} left)`);
    const none = items.length ? h("p", { class: "soft", role: "status" }, `Nothing matches “${filter.value.trim()}”.`) : nothing;
    redraw(body, found.length ? h("ul", { class: "keys" }, found.slice(0, rowsMax).map(({ row }) => row())) : none, more);
  };
  const filter = textInput({ type: "search", placeholder: label, "aria-label": label, oninput: () => show(PAGE_ROWS) });
  /** @type {Draw} */
  const draw = () =>
    load(draw).then((loaded) => {
      items = loaded;
      show(rowsMax);
    }, noteFailure);
  return { filter, body, draw };
}

/**
 * @param {Context} context @param {keyof typeof TABS} title @param {ReturnType<typeof filteredList>} list
 * @param {string} label of the button that makes another item @param {() => Promise<unknown>} make @param {Child} [footer]
 */
export function showList({ view }, title, { filter, body, draw }, label, make, footer) {
  setTitle(title);
  const links = Object.entries(TABS).map(([text, href]) => h("a", { href, "aria-current": text === title && "page" }, text));
  const add = mayManageKeys() && h("button", { class: "primary", onclick: () => make().then((made) => made && draw(), noteFailure) }, icon("add"), label);
  const head = h("header", { class: "view-head list-head" }, h("h1", {}, "Keys"), h("nav", { class: "activity-tabs", "aria-label": "Views" }, links), filter, add);
  fill(view, head, h("div", { class: "view-body" }, body), footer);
  return draw();
}

/** Return a maker of the buttons in an item's row. @param {string} name of the item @param {Draw} draw */
export function rowButtons(name, draw) {
  /** @param {string} text @param {string} picture @param {() => Promise<unknown>} act @param {string} [label] precedes the name for screen readers */
  return (text, picture, act, label = `${text} of`) => {
    const attributes = { class: text ? "plain" : "plain square", title: !text && label, "aria-label": `${label} ${name}` };
    return h("button", { ...attributes, onclick: () => act().then(draw, noteFailure) }, icon(picture), text);
  };
}

/** A row like that of a key. @param {string} id @param {Child[]} what @param {Child[]} chips @param {Child[]} actions @param {Child} remove */
export function itemRow(id, what, chips, actions, remove) {
  const middle = h("ul", { class: "grants" }, chips, h("li", { class: "grants", "data-key": "actions" }, actions));
  return h("li", { class: "key", "data-key": id }, h("div", { class: "what" }, what), middle, remove);
}
