/** The background work of one node: how far it is, and pausing or slowing it. */

import { mayOperate } from "../access/allowed.js";
import { call } from "../api.js";
import { h } from "../element.js";
import { count, counted, duration, moment, size } from "../format.js";
import { icon } from "../icons.js";
import { ask, noteFailure } from "../notes.js";

/** What each job is for. @type {Record<string, string>} */
const PURPOSES = {
  refill: "Resyncs everything after the disk was lost",
  handoff: "Hinted handoff: sends nodes the changes that they missed while they were down",
  lifecycle: "Deletes old objects by the rules of their bucket",
  recount: "Finds the old versions of objects again after a data loss",
  expiry: "Removes uploads that were never finished, and results that are no longer kept",
  "anti-entropy": "Compares replicas with other nodes, and repairs what differs",
  "tree-rebuild": "Recomputes the Merkle trees by which nodes compare their replicas",
  walk: "Checks that every object is on its replica nodes",
  scrub: "Reads everything on the disk, and replaces what is damaged",
  collection: "Garbage collection: finds contents that no object uses any more",
  compaction: "Gives the space of deleted contents back, and compresses the others",
  census: "Counts the good replicas of everything",
  losses: "Checks for missing segment files, and whether objects are still lost",
  fragments: "Rebuilds the erasure-coded fragments that this disk lacks",
  conversion: "Turns whole replicas into erasure-coded fragments, or back",
  absences: "Puts dead nodes out, and has their data rebuilt on the others",
  return: "Reviews the records of this node after it was out",
  ring: "Fetches data when the ring changes",
};
const MIB = 1024 * 1024;
/** The limit of a job that has none. */
const UNLIMITED = 2 ** 40;

/** @typedef {Pick<Job, "phase" | "progress" | "left_s" | "bytes_per_s" | "is_paused">} Transfer */

/** @param {Transfer} one @returns {string} like "41 % of the chunks, 80 MiB/s, about 3 min 10 s left" */
export function progressInWords(one) {
  const done = `${Math.floor(100 * (one.progress ?? 0))} % of the ${one.phase === "copies" ? "replicas" : one.phase}`;
  if (one.is_paused) return `${done}, paused`;
  return [done, one.bytes_per_s && `${size(one.bytes_per_s)}/s`, one.left_s !== null && `about ${duration(one.left_s)} left`].filter(Boolean).join(", ");
}

/** @param {string} node @param {Job[]} jobs @param {() => Promise<void>} draw @returns {HTMLElement} */
export function jobsSection(node, jobs, draw) {
  const showIdle = h("label", { class: "row" }, h("input", { type: "checkbox" }), `Show ${counted(jobs.filter(isIdle).length, "idle job")}`);
  return h("section", { class: "jobs" }, h("h2", {}, "Background work"), showIdle, h("ul", {}, jobs.map((job) => row(node, job, draw))));
}

/** @param {Job} job */
function isIdle(job) {
  return job.state !== "busy" && !job.phase && !job.is_paused && !job.last_error && !job.overdue_s;
}

/** @param {string} node @param {Job} job @param {() => Promise<void>} draw */
function row(node, job, draw) {
  /** @param {string} action @param {Record<string, number>} [query] */
  const order = async (action, query = {}) => {
    if (action === "start" && ["lifecycle", "expiry"].includes(job.name) && !(await mayStart(job))) return;
    await call("POST", `/v1/jobs/${job.name}/${action}`, { query: { node, ...query } }).catch(noteFailure);
    await draw();
  };
  const limit = async () => {
    const query = await askLimit(job);
    if (query) await order("limit", query);
  };
  return h(
    "li",
    { "data-key": job.name, class: isIdle(job) && "idle" },
    h("div", { class: "what" }, h("strong", {}, job.name), h("span", { class: "soft" }, PURPOSES[job.name])),
    h("div", { class: job.last_error || job.overdue_s ? "state bad" : "state" }, h("div", {}, stateInWords(job)), h("div", {}, lastRunInWords(job))),
    mayOperate() && h(
      "div",
      { class: "actions" },
      job.bytes_per_s_max !== null && h("button", { class: "plain", onclick: limit, "aria-label": `Limit ${job.name}` }, job.bytes_per_s_max === UNLIMITED ? "No limit" : `Up to ${size(job.bytes_per_s_max)}/s`),
      job.is_paused
        ? h("button", { onclick: () => order("resume"), "aria-label": `Resume ${job.name}` }, "Resume")
        : h("button", { class: "plain", onclick: () => order("pause"), "aria-label": `Pause ${job.name}` }, "Pause"),
      h("button", { class: "plain square", onclick: () => order("start"), title: "Run now", "aria-label": `Run ${job.name} now` }, icon("retry")),
    ),
  );
}

/** Starting a job that deletes ends its pause, and starting `lifecycle` also the waits of all new rules. @param {Job} job */
async function mayStart(job) {
  const status = await call("GET", "/v1/status").catch(noteFailure);
  const hasWaits = job.name === "lifecycle" && Boolean(status?.waiting_rules?.length);
  if (!status || !(hasWaits || job.is_paused)) return Boolean(status);
  const pause = job.is_paused ? [h("p", {}, `The job ${job.name} is paused. This run ends the pause on all nodes, and deletes what is due, perhaps permanently.`)] : [];
  const text = "New lifecycle rules are waiting. This run ends their wait in all buckets, and what they delete may be permanently gone. The settings of a bucket show how much is due.";
  return ask({ title: hasWaits ? "Start all waiting rules?" : "End the pause?", content: hasWaits ? [h("p", {}, text), ...pause] : pause, submit: "Delete now", isDanger: true, read: () => true });
}

/** @param {Job} job @returns {string} */
function stateInWords(job) {
  if (job.phase) return [progressInWords(job), job.last_error].filter(Boolean).join("; ");
  if (job.last_error) return job.last_error;
  if (job.is_paused) return "Paused";
  if (job.state !== "busy") {
    if (!job.runs && !job.finished_unix_ms) return "Waiting for its first run";
    if (!job.items) return "Idle";
    return job.mended ? `${count(job.items)} checked, ${count(job.mended)} repaired` : `${count(job.items)} checked, all good`;
  }
  const left = job.queued ? `, ${count(job.queued)} left` : "";
  const speed = job.bytes_per_s ? `, ${size(job.bytes_per_s)}/s` : "";
  return `Running: ${count(job.items)} checked${left}${speed}`;
}

/** @param {Job} job @returns {string} */
function lastRunInWords(job) {
  return [job.overdue_s && "Overdue", job.finished_unix_ms && `Last complete run: ${moment(job.finished_unix_ms)}`].filter(Boolean).join(". ");
}

/** @param {Job} job @returns {Promise<{bytes_per_s_max: number} | null>} */
function askLimit(job) {
  const field = h("input", { type: "number", min: 0, max: 100_000, step: "any", value: Math.round((((job.bytes_per_s_max ?? 0) % UNLIMITED) / MIB) * 10) / 10, required: true, autofocus: true });
  const hint = h("span", { class: "soft" }, "0 gives the job its own limit back. It holds until the node restarts.");
  return ask({
    title: `Limit ${job.name}`, submit: "Set",
    content: [h("label", { class: "field" }, h("span", {}, "MiB per second"), field, hint)],
    read: () => ({ bytes_per_s_max: Math.round(Number(field.value) * MIB) }),
  });
}
