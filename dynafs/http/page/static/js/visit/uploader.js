/** Sends a visitor's files through a link for uploads, one after the other. A file that has failed stays on the page. */

import { ApiError, rooted } from "../api.js";
import { fill, h } from "../element.js";
import { size } from "../format.js";
import { icon } from "../icons.js";
import { authorization, BASE, failure, request } from "./link.js";

/** Of a file that the node has certainly not stored, and asks to be sent again. */
const ATTEMPTS = 4;
const SILENCE_MS = 120_000;

/** @param {import("./link.js").Visit} visit @returns {HTMLElement[]} */
export function uploader(visit) {
  const room = h("p");
  const rows = h("ul", { "aria-live": "polite" });
  const showRoom = (/** @type {number} */ bytes) => fill(room, `There is room for ${size(bytes)}. You cannot see or replace the files in this folder.`);
  let queue = Promise.resolve();
  let waiting = 0;

  /** @param {File} file @param {HTMLElement} state */
  const deliver = async (file, state) => {
    // A browser that is refused while it still sends shows no reason, so ask first.
    const { left_bytes } = await request("POST", "visit");
    showRoom(left_bytes);
    if (file.size > left_bytes) throw new ApiError(`It has ${size(file.size)}, but there is room for ${size(left_bytes)}.`, 403, "link_full");
    await sendPatiently(file, (share) => fill(state, `${Math.floor(share * 100)} %`));
    showRoom(left_bytes - file.size);
    fill(state, h("span", { class: "good" }, "Sent"));
  };
  /** @param {File} file @param {HTMLElement} state */
  const enqueue = (file, state) => {
    waiting += 1;
    fill(state, "Waiting");
    const fail = (/** @type {Error} */ error) =>
      fill(state, h("span", { class: "bad" }, `Not sent. ${error.message} `), h("button", { onclick: () => enqueue(file, state) }, "Try again"));
    queue = queue.then(() => deliver(file, state).catch(fail).finally(() => (waiting -= 1)));
  };
  /** @param {File} file */
  const add = (file, isFolder = false) => {
    const state = h("span");
    rows.append(h("li", {}, h("span", {}, icon("file"), file.name), state));
    if (isFolder) fill(state, h("span", { class: "bad" }, "Not sent. This link takes files, not folders."));
    else enqueue(file, state);
  };

  const onchange = () => {
    for (const file of input.files ?? []) add(file);
    input.value = "";
  };
  const input = h("input", { type: "file", multiple: true, hidden: true, onchange });
  document.ondragover = (event) => event.preventDefault();
  document.ondrop = (event) => {
    event.preventDefault();
    for (const item of event.dataTransfer?.items ?? []) {
      const file = item.getAsFile();
      if (file) add(file, item.webkitGetAsEntry()?.isDirectory);
    }
  };
  addEventListener("beforeunload", (event) => waiting && event.preventDefault());
  showRoom(visit.left_bytes);
  const choose = h("button", { class: "primary", onclick: () => input.click() }, icon("upload"), "Choose files");
  return [room, h("div", { class: "drop" }, choose, h("span", { class: "soft" }, "or drop them here"), input), rows];
}

/** @param {File} file @param {(share: number) => void} report */
async function sendPatiently(file, report) {
  for (let attempt = 1; ; attempt++) {
    const { status, responseText } = await send(file, report);
    if (status === 204) return;
    const error = failure(status, responseText);
    if (attempt === ATTEMPTS || error.code !== "overloaded") throw error;
    await new Promise((resolve) => setTimeout(resolve, attempt * 1000));
  }
}

/** Unlike `fetch`, this tells how far the body has got. @param {File} file @param {(share: number) => void} report @returns {Promise<XMLHttpRequest>} */
function send(file, report) {
  const sending = new XMLHttpRequest();
  let timer = 0;
  const advance = (/** @type {number} */ share) => {
    clearTimeout(timer);
    timer = setTimeout(() => sending.abort(), SILENCE_MS);
    report(share);
  };
  sending.open("PUT", rooted(`${BASE}/files/${encodeURIComponent(file.name)}`));
  sending.setRequestHeader("Authorization", authorization());
  sending.upload.onprogress = ({ loaded, total }) => advance(loaded / (total || 1));
  advance(0);
  sending.send(file);
  return new Promise((resolve) => {
    sending.onloadend = () => {
      clearTimeout(timer);
      resolve(sending);
    };
  });
}
