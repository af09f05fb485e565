/**
 * Elements from data. Text always becomes a text node, so that no name or content of a file is read as markup.
 * Strings, also those of labels and tooltips, pass through `text.js`, so that no view can forget to escape a name.
 */

import { rooted } from "./api.js";
import { escaped, isolated, phrases } from "./text.js";

/** Attributes that people see or hear, and addresses. @type {Record<string, (text: string) => string>} */
const CONVERTED = { title: isolated, placeholder: isolated, alt: escaped, "aria-label": escaped, href: rooted, src: rooted };

/** @typedef {Node | string | number | null | undefined | false} Child */

/**
 * Return an element.
 *
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Record<string, any>} [attributes] `onclick` and its like take functions; true sets an empty attribute; false,
 *   null and undefined leave one out; `value`, `checked` and `indeterminate` are set as properties
 * @param {...(Child | Child[])} children
 * @returns {HTMLElementTagNameMap[T]}
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === null || value === undefined || value === false) continue;
    if (typeof value === "function") listen(element, name.slice(2), value);
    else if (name === "value" || name === "checked" || name === "indeterminate") /** @type {any} */ (element)[name] = value;
    else element.setAttribute(name, value === true ? "" : (CONVERTED[name] ?? String)(String(value)));
  }
  element.append(...nodes(children));
  return element;
}

/** @param {(Child | Child[])[]} children @returns {(Node | string)[]} */
function nodes(children) {
  return children
    .flat()
    .filter((one) => one !== null && one !== undefined && one !== false)
    .map((one) => (one instanceof Node ? one : shown(String(one))));
}

/** @param {string} text @returns {Node | string} one node, so that a flex or grid container does not take it apart */
function shown(text) {
  const parts = phrases(text);
  return parts.length === 1 ? parts[0] : isolate("ltr", parts.map((part, i) => (i % 2 ? isolate("rtl", [part]) : part)));
}

/** @param {string} dir @param {(Node | string)[]} children */
function isolate(dir, children) {
  const element = h("bdi", { dir });
  element.append(...children);
  return element;
}

/** Text that is not escaped, such as the contents of a file. @param {string} text @returns {Node} */
export function verbatim(text) {
  return document.createTextNode(text);
}

/** Text that keeps its line breaks, such as JSON. @param {string} text @returns {Node} */
export function multiline(text) {
  return verbatim(text.split("\n").map(escaped).join("\n"));
}

/** @param {string} text what the tab shows */
export function setTitle(text) {
  document.title = `${isolated(text)} – dynafs`;
}

/**
 * Replace what an element contains.
 *
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export function fill(element, ...children) {
  element.replaceChildren(...nodes(children));
}

/** What listens to each element, by event: `redraw` hands it on. @type {WeakMap<EventTarget, Record<string, (event: Event) => void>>} */
const listeners = new WeakMap();

/** @param {Element} element @param {string} type @param {(event: any) => void} listener */
function listen(element, type, listener) {
  const known = listeners.get(element) ?? {};
  if (!(type in known)) element.addEventListener(type, pass);
  listeners.set(element, { ...known, [type]: listener });
}

/** @param {Event} event */
function pass(event) {
  listeners.get(/** @type {EventTarget} */ (event.currentTarget))?.[event.type]?.(event);
}

/**
 * Replace what an element contains, but keep the elements that are there already and only differ a little: a view that is
 * drawn again every second must not take the focus, nor the button that a finger is on. Elements with another `data-key`
 * stand for another thing and are replaced.
 *
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export function redraw(element, ...children) {
  const next = nodes(children).map((one) => (typeof one === "string" ? document.createTextNode(one) : one));
  next.forEach((one, i) => {
    const old = element.childNodes[i];
    if (!old) element.append(one);
    else if (!isUpdated(old, one)) old.replaceWith(one);
  });
  while (element.childNodes.length > next.length) element.lastChild?.remove();
}

/** @param {Node} old @param {Node} next @returns {boolean} whether the old node is now like the next one */
function isUpdated(old, next) {
  if (old.nodeName !== next.nodeName) return false;
  if (!(old instanceof Element && next instanceof Element)) {
    if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
    return true;
  }
  if (old.getAttribute("data-key") !== next.getAttribute("data-key")) return false;
  // Whether something is unfolded is up to the reader.
  for (const name of old.getAttributeNames()) if (name !== "open" && !next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const [type, listener] of Object.entries(listeners.get(next) ?? {})) listen(old, type, listener);
  redraw(old, [...next.childNodes]);
  return true;
}

const SVG = "http://www.w3.org/2000/svg";

/**
 * Return an SVG element.
 *
 * @param {string} tag
 * @param {Record<string, string | number>} [attributes]
 * @param {...(Node | string)} children
 * @returns {SVGElement}
 */
export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...children.map((one) => (typeof one === "string" ? isolated(one) : one)));
  return element;
}

/** @param {Child[][]} rows */
export function factList(rows) {
  return h("dl", { class: "facts" }, rows.flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]));
}

/** @param {string[]} titles @param {number} [numbersFrom] the first column of numbers @param {string[]} [classes] by column */
export function tableHead(titles, numbersFrom = Infinity, classes = []) {
  return h("thead", {}, h("tr", {}, titles.map((text, i) => h("th", { scope: "col", class: classes[i] ?? (i >= numbersFrom && "number") }, text))));
}

/** @param {Node} head @param {Child[]} rows */
export function tableOf(head, rows) {
  return h("table", { class: "table" }, head, h("tbody", {}, rows));
}
