/** What is on its way: a line at the bottom of every view, and the list of all transfers. */

import { call, sentence } from "../api.js";
import { fill, h, redraw, setTitle } from "../element.js";
import { count, counted, duration, size } from "../format.js";
import { icon } from "../icons.js";
import { note, noteFailure } from "../notes.js";
import { journal } from "../operations/journal.js";
import { operationLines } from "../operations/operate.js";
import { folderAddress } from "../router.js";
import { pickFiles } from "./picking.js";
import { allUnfinished, drop } from "./unfinished.js";

/** @typedef {import("./queue.js").Transfer} Transfer */

/** Rows of the list; the rest is counted, so that a folder of thousands of files does not slow the page down. */
const ROWS_MAX = 100;

/** Keep the line at the bottom up to date. @param {import("../shell.js").Shell} shell @param {Transfers} transfers */
export function showTray(shell, transfers) {
  const draw = paced(() => {
    const { active, failed } = transfers;
    shell.badge("transfers", active.length + failed.length);
    redraw(shell.tray, operationLines(), failed.length > 0 && failures(transfers), active.length > 0 && summary(transfers));
  });
  transfers.onchange(draw);
  journal.addEventListener("change", draw);
}

/** It stays until the uploads are tried again or given up. @param {Transfers} transfers */
function failures(transfers) {
  const { failed } = transfers;
  const [{ file }] = failed;
  const problem = sentence(failed[0].problem);
  const text = failed.length === 1 ? `“${file.name}” was not uploaded. ${problem}` : `${counted(failed.length, "file")} were not uploaded. “${file.name}”: ${problem}`;
  const retry = h("button", { onclick: () => failed.forEach((one) => transfers.retry(one)) }, "Try again");
  const dismiss = h("button", { onclick: () => failed.forEach((one) => transfers.cancel(one)) }, "Dismiss");
  return h("div", { class: "summary operation", "data-key": "failed" }, h("a", { class: "bad", href: "/ui/transfers" }, text), retry, dismiss);
}

/** @param {Context} context */
export function showTransfers({ view, transfers, signal }) {
  setTitle("Transfers");
  const list = h("ul", { class: "transfers" });
  const total = h("div");
  const clear = h("button", { onclick: () => transfers.clear() }, "Clear finished");
  const draw = paced(() => {
    redraw(total, transfers.active.length > 0 && summary(transfers));
    const all = inOrder(transfers.all);
    const rows = all.slice(0, ROWS_MAX).map((one) => row(one, transfers));
    if (all.length > ROWS_MAX) rows.push(restRow(all.slice(ROWS_MAX)));
    const cutOff = allUnfinished().filter((each) => !transfers.all.some((one) => one.bucket === each.bucket && one.path === each.path));
    redraw(list, rows.length || cutOff.length ? [...cutOff.map((each) => unfinishedRow(each, transfers, draw)), ...rows] : nothing());
    clear.disabled = !transfers.all.some((one) => one.isOver);
  });
  fill(view, h("header", { class: "view-head" }, h("h1", { class: "grow" }, "Transfers"), clear), h("div", { class: "view-body", tabindex: "0" }, total, list));
  transfers.onchange(draw, signal);
  draw();
}

/** What needs attention first. @type {Record<string, number>} */
const RANKS = { failed: 0, sending: 1, waiting: 2, cancelled: 3, stored: 4 };

/** @param {Transfer[]} all @returns {Transfer[]} */
function inOrder(all) {
  return [...all].sort((a, b) => RANKS[a.state] - RANKS[b.state]);
}

/** @param {Transfer[]} rest */
function restRow(rest) {
  const waiting = rest.filter((one) => one.state === "waiting").length;
  const stored = rest.filter((one) => one.state === "stored").length;
  const parts = [waiting && `${count(waiting)} waiting`, stored && `${count(stored)} stored`].filter(Boolean);
  return h("li", { class: "soft rest", "data-key": "" }, `and ${counted(rest.length, "more", "more")}: ${parts.join(", ")}`);
}

/** Draw at most once a frame. @param {() => void} action @returns {() => void} */
function paced(action) {
  let isDue = false;
  return () => {
    if (isDue) return;
    isDue = true;
    requestAnimationFrame(() => {
      isDue = false;
      action();
    });
  };
}

/** @param {Transfers} transfers */
function summary(transfers) {
  const current = transfers.all.filter((one) => !one.isOver && one.state !== "failed");
  const whole = current.reduce((sum, one) => sum + one.file.size, 0);
  const sent = current.reduce((sum, one) => sum + one.sent_bytes, 0);
  const speed = transfers.bytesPerSecond;
  const left = duration(transfers.secondsLeft);
  const text = `Uploading ${counted(current.length, "file")} · ${size(sent)} of ${size(whole)} · ${size(speed)}/s${left && `, ${left} left`}`;
  return h("a", { class: "summary", href: "/ui/transfers" }, h("span", {}, text), bar(sent, whole, "All uploads"));
}

/** @param {number} value @param {number} max @param {string} label */
function bar(value, max, label) {
  return h("progress", { value, max: max || 1, "aria-label": label });
}

/** @param {Transfer} one @param {Transfers} transfers */
function row(one, transfers) {
  const folder = one.path.slice(0, one.path.lastIndexOf("/") + 1);
  const place = h("a", { href: folderAddress(one.bucket, folder), class: "soft" }, `${one.bucket}/${folder}`);
  const again = one.state === "failed" || one.state === "cancelled";
  const buttons = [
    again && h("button", { class: "plain square", onclick: () => transfers.retry(one), title: "Try again", "aria-label": `Try ${one.file.name} again` }, icon("retry")),
    !again && one.state !== "stored" && h("button", { class: "plain square", onclick: () => transfers.cancel(one), title: "Cancel", "aria-label": `Cancel ${one.file.name}` }, icon("close")),
  ];
  return h(
    "li",
    { class: `transfer ${one.state}`, "data-key": `${one.bucket}/${one.path}` },
    h("div", { class: "what" }, h("strong", {}, one.file.name), place),
    h("div", { class: "state" }, one.state === "sending" && bar(one.sent_bytes, one.file.size, one.file.name), h("span", { class: one.state === "failed" ? "bad" : "soft" }, stateInWords(one))),
    h("div", { class: "buttons" }, buttons),
  );
}

/**
 * An upload that the page was closed on: it goes on when its file is chosen again.
 *
 * @param {import("./unfinished.js").Unfinished} each @param {Transfers} transfers @param {() => void} draw
 */
function unfinishedRow(each, transfers, draw) {
  const folder = each.path.slice(0, each.path.lastIndexOf("/") + 1);
  const name = each.path.slice(folder.length);
  const again = () =>
    pickFiles((files) => {
      const same = files.filter(({ file }) => file.name === name && file.size === each.size_bytes);
      if (same.length) transfers.add(each.bucket, folder, same.map((one) => ({ ...one, etag: each.etag })), each.is_new);
      else note(`That is not the ${name} that was being sent`, { isFailure: true });
    });
  const stop = async () => {
    drop(each);
    draw();
    await call("DELETE", `/v1/uploads/${each.upload}`).catch(noteFailure);
  };
  return h(
    "li",
    { class: "transfer", "data-key": each.upload },
    h("div", { class: "what" }, h("strong", {}, name), h("a", { href: folderAddress(each.bucket, folder), class: "soft" }, `${each.bucket}/${folder}`)),
    h("span", { class: "soft" }, "Cut off. Choose the file again, and it goes on where it stopped."),
    h("div", { class: "buttons" }, h("button", { onclick: again }, "Choose…"), h("button", { class: "plain square", onclick: stop, title: "Discard", "aria-label": `Discard ${name}` }, icon("close"))),
  );
}

/** @param {Transfer} one */
function stateInWords(one) {
  if (one.state === "sending") return `${size(one.sent_bytes)} of ${size(one.file.size)}`;
  if (one.state === "failed") return one.problem;
  return { waiting: "Waiting", stored: `Stored, ${size(one.file.size)}`, cancelled: "Cancelled" }[one.state];
}

function nothing() {
  return h("li", { class: "empty" }, icon("transfers"), h("h2", {}, "No transfers"), h("p", {}, "Uploads appear here with their speed and time left."));
}
