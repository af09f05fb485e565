/** Sizes, times and counts as people write them. */

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const whole = new Intl.NumberFormat("en");
const exact = new Intl.DateTimeFormat("en", { dateStyle: "medium", timeStyle: "medium" });
const day = new Intl.DateTimeFormat("en", { dateStyle: "medium" });

/** The order of names for people: n2 before n10. */
export const byName = new Intl.Collator("en", { numeric: true, sensitivity: "base" }).compare;

/** @param {number} bytes @returns {string} like "3.4 MiB" */
export function size(bytes) {
  let value = bytes;
  let unit = 0;
  while (value >= 1000 && unit < UNITS.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit && value < 10 ? value.toFixed(1) : Math.round(value)} ${UNITS[unit]}`;
}

/** @param {number} value @returns {string} like "12,345" */
export function count(value) {
  return whole.format(value);
}

/** @param {number} number @param {string} one @param {string} [many] @returns {string} like "1 file", "2 files" */
export function counted(number, one, many = `${one}s`) {
  return `${count(number)} ${number === 1 ? one : many}`;
}

/** @param {number} unixMs @param {number} [nowMs] @returns {string} like "3 min ago" */
export function ago(unixMs, nowMs = Date.now()) {
  const s = Math.round((nowMs - unixMs) / 1000);
  if (s < 10) return "just now";
  if (s < 60) return `${s} s ago`;
  if (s < 3600) return `${Math.floor(s / 60)} min ago`;
  if (s < 24 * 3600) return `${Math.floor(s / 3600)} h ago`;
  if (s < 7 * 24 * 3600) return counted(Math.floor(s / 86400), "day") + " ago";
  return day.format(unixMs);
}

/** @param {number} unixMs @returns {string} like "Dec 17, 2026, 9:14:03 AM" */
export function moment(unixMs) {
  return exact.format(unixMs);
}

/** @param {string} change of the ring, in the words of the API */
export function changeInWords(change) {
  return change.replace(/^copies /, "replication factor ").replace("converted to copies", "converted to replicas");
}

/** @param {number} s @returns {string} like "2 min 10 s" */
export function duration(s) {
  if (!Number.isFinite(s)) return "";
  if (s < 1) return "1 s";
  if (s < 60) return `${Math.round(s)} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min ${Math.round(s % 60)} s`;
  return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`;
}

/**
 * @param {{disks: number, zones: number}} survives
 * @param {{disks: number, machines: number} | null} [hardware] the most that the nodes' real disks and machines allow
 * @param {number} [replicas] how many the cluster keeps
 * @returns {string} the rest of a sentence that begins with a file
 */
export function survivalInWords(survives, hardware, replicas) {
  if (replicas === 1 && survives.disks === 0) return "is lost if its disk fails";
  if (survives.disks > 0 && hardware?.disks === 0) return "may not survive the loss of one disk, because nodes share it";
  const disks = Math.min(survives.disks, hardware?.disks ?? Infinity);
  const zones = Math.min(survives.zones, hardware?.machines ?? Infinity);
  if (disks <= 0) return disks ? "cannot be read from the nodes that answer" : "may not survive the loss of another disk";
  const fatal = hardware?.machines === 0 ? "machine" : "zone";
  const ofZones = zones ? ` or ${counted(zones, "zone")}` : `, but not of a ${fatal}`;
  return `survives the loss of ${counted(disks, "more disk")}${ofZones}${hardware ? "" : ", assuming separate hardware"}`;
}
