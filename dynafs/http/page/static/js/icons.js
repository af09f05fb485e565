/** Icons: lines on a grid of 16, drawn by hand for this console. */

import { svg } from "./element.js";

/** @type {Record<string, string>} */
const PATHS = {
  files: "M2 4.5A1.5 1.5 0 0 1 3.5 3h3l1.5 2h4.5A1.5 1.5 0 0 1 14 6.5v5a1.5 1.5 0 0 1-1.5 1.5h-9A1.5 1.5 0 0 1 2 11.5z",
  file: "M4 2h5l3 3v9H4z M9 2v3h3",
  image: "M2.5 3h11v10h-11z M2.5 11l3-3 2.5 2.5 2-2 3.5 3.5 M10.5 6h.01",
  video: "M2 4h12v8H2z M7 6.3v3.4L9.8 8z",
  audio: "M6 12V4l7-1.5v8 M6 12a1.8 1.8 0 1 1-3.6 0A1.8 1.8 0 0 1 6 12z M13 10.5a1.8 1.8 0 1 1-3.6 0 1.8 1.8 0 0 1 3.6 0z",
  text: "M4 2h5l3 3v9H4z M6 8h4 M6 10.5h4 M6 5.5h1",
  code: "M5.5 5 2.5 8l3 3 M10.5 5l3 3-3 3",
  archive: "M2.5 5.5h11V13h-11z M2 3h12v2.5H2z M6.5 8h3",
  bucket: "M2.5 4.5 4 13h8l1.5-8.5 M2.5 4.5a5.5 1.8 0 1 0 11 0 5.5 1.8 0 1 0-11 0",
  transfers: "M5 13V3 M2.5 5.5 5 3l2.5 2.5 M11 3v10 M8.5 10.5 11 13l2.5-2.5",
  cluster: "M8 5.5V8 M8 8l-3.5 2.5 M8 8l3.5 2.5 M8 2a1.7 1.7 0 1 0 0 3.4A1.7 1.7 0 0 0 8 2z M3.4 10a1.7 1.7 0 1 0 0 3.4 1.7 1.7 0 0 0 0-3.4z M12.6 10a1.7 1.7 0 1 0 0 3.4 1.7 1.7 0 0 0 0-3.4z",
  targets: "M14 2 2 6.5l5 2.5 2.5 5zM14 2 7 9",
  activity: "M1.5 8.5H4L6 3l4 10 2-4.5h2.5",
  keys: "M10.5 2.5a3 3 0 1 0 0 6 3 3 0 0 0 0-6z M8.4 7.6 2.5 13.5 M4.5 11.5l1.5 1.5",
  group: "M6 3a2.2 2.2 0 1 0 0 4.4A2.2 2.2 0 0 0 6 3z M1.8 13a4.2 3.4 0 0 1 8.4 0 M10.5 3.2a2.2 2.2 0 0 1 0 4 M12 10a3.6 3.4 0 0 1 2.2 3",
  upload: "M8 11V3 M4.5 6.2 8 3l3.5 3.2 M2.5 13h11",
  download: "M8 3v8 M4.5 7.8 8 11l3.5-3.2 M2.5 13h11",
  add: "M8 3v10 M3 8h10",
  folderAdd: "M2 4.5A1.5 1.5 0 0 1 3.5 3h3l1.5 2h4.5A1.5 1.5 0 0 1 14 6.5v5a1.5 1.5 0 0 1-1.5 1.5h-9A1.5 1.5 0 0 1 2 11.5z M8 7.3v3.4 M6.3 9h3.4",
  folderUp: "M2 4.5A1.5 1.5 0 0 1 3.5 3h3l1.5 2h4.5A1.5 1.5 0 0 1 14 6.5v5a1.5 1.5 0 0 1-1.5 1.5h-9A1.5 1.5 0 0 1 2 11.5z M8 11V7.3 M6.2 9 8 7.2 9.8 9",
  remove: "M3 4.5h10 M6.5 4.5V3h3v1.5 M4.5 4.5l.5 9h6l.5-9",
  close: "M4 4l8 8 M12 4l-8 8",
  more: "M3.5 8h.01 M8 8h.01 M12.5 8h.01",
  right: "M6 3.5 10.5 8 6 12.5",
  up: "M8 13V3.5 M4.5 7 8 3.5 11.5 7",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9z M10.5 10.5l3 3",
  copy: "M5.5 5.5h8v8h-8z M10.5 5.5v-3h-8v8h3",
  check: "M3 8.5 6.5 12 13 4.5",
  info: "M8 2.5a5.5 5.5 0 1 0 0 11 5.5 5.5 0 0 0 0-11z M8 8v2.5 M8 5.5h.01",
  warning: "M8 2.5 14.5 13.5h-13z M8 6.5v3.2 M8 11.7h.01",
  retry: "M13 8a5 5 0 1 1-1.6-3.7 M13 2.5v3h-3",
  link: "M6.8 9.2 9.2 6.8 M7 5l1.7-1.7a2.8 2.8 0 0 1 4 4L11 9 M9 11l-1.7 1.7a2.8 2.8 0 0 1-4-4L5 7",
  edit: "M3 13l.7-3L10.5 3.2l2.3 2.3L6 12.3z",
  clock: "M8 2.5a5.5 5.5 0 1 0 0 11 5.5 5.5 0 0 0 0-11z M8 5v3l2 1.5",
  eye: "M1.5 8Q4 3.8 8 3.8T14.5 8Q12 12.2 8 12.2T1.5 8z M8 6.5a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3z",
  lock: "M3.5 7h9v6.5h-9z M5.5 7V5a2.5 2.5 0 0 1 5 0v2",
  settings: "M2.5 4.5h6 M11.5 4.5h2 M2.5 11.5h2 M7.5 11.5h6 M10 3a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3z M6 10a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3z",
  pause: "M5.5 3.5v9 M10.5 3.5v9",
  play: "M5 3l8 5-8 5z",
  exit: "M9.5 3h3.5v10H9.5 M9.5 8h-7 M5 5.5 2.5 8 5 10.5",
  sortUp: "M8 12V4.5 M5 7.3 8 4.3l3 3",
  sortDown: "M8 4v7.5 M5 8.7l3 3 3-3",
};

/**
 * Return an icon. It is hidden from screen readers: what it stands for is in the text or label beside it.
 *
 * @param {string} name one of `PATHS`
 * @returns {SVGElement}
 */
export function icon(name) {
  const picture = svg("svg", { class: "icon", viewBox: "0 0 16 16", "aria-hidden": "true" });
  picture.append(svg("path", { d: PATHS[name] }));
  return picture;
}

/** @type {[RegExp, string][]} */
const BY_TYPE = [
  [/^image\//, "image"],
  [/^video\//, "video"],
  [/^audio\//, "audio"],
  [/zip|tar|compressed|7z|rar|xz|bzip/, "archive"],
  [/json|javascript|xml|html|css|x-(python|sh|c|java|rust|go|perl|ruby)|toml|yaml/, "code"],
  [/^text\/|pdf|word|document/, "text"],
];

/**
 * Return the icon for a file of a media type.
 *
 * @param {string} type
 * @returns {SVGElement}
 */
export function typeIcon(type) {
  return icon((BY_TYPE.find(([pattern]) => pattern.test(type)) ?? ["", "file"])[1]);
}
