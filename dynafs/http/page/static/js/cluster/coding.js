/** The erasure code: what the cluster survives, and how far the conversion is. */

import { h } from "../element.js";
import { counted, duration, size } from "../format.js";

/** @typedef {{zones: number, machines: number, disks: number}} Tolerance */

/** @param {Tolerance} survives */
function toleranceInWords({ zones, machines, disks }) {
  if (!disks) return "losing one disk can lose data";
  // Zones that share a machine fail together.
  const counts = Object.entries({ disk: disks, machine: machines, zone: Math.min(zones, machines) });
  const survived = counts.filter(([, lost]) => lost).map(([kind, lost]) => counted(lost, kind));
  const fatal = counts.find(([, lost]) => !lost);
  return `data survives the loss of any ${survived.join(" or ")}${fatal ? `, but not of a ${fatal[0]}` : ""}`;
}

/** @param {string} text */
export function asSentence(text) {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** @param {{survives_before: Tolerance, survives: Tolerance, effects: string[]}} coding */
export function plannedCode({ survives_before: before, survives, effects }) {
  const rows = Object.entries({ Now: before, Then: survives }).map(([when, one]) => h("tr", {}, h("th", { scope: "row" }, when), h("td", {}, asSentence(toleranceInWords(one)))));
  return [h("table", { class: "table narrow" }, h("tbody", {}, rows)), effects.length > 0 && h("p", {}, effects.map(asSentence).join(" "))];
}

/** @param {{code: string, survives: Tolerance, is_converted: boolean, left_bytes: number | null, left_s: number | null, waits: string[]}} coding */
export function codeSection({ code, survives, is_converted: isConverted, left_bytes: left, left_s: leftS, waits }) {
  const rest = `${left === null ? "not counted yet" : `${size(left)} left`}${leftS === null ? "" : `, about ${duration(leftS)}`}`;
  return h(
    "section",
    {},
    h("h2", {}, `Erasure code ${code || "off"}`),
    h("p", {}, isConverted ? "The conversion is finished." : `Converting to ${code ? "fragments" : "whole replicas"}: ${rest}.`),
    waits.map((text) => h("p", { class: "attention" }, text)),
    h("p", { class: "soft" }, `With nothing missing, ${toleranceInWords(survives)}.`),
  );
}
