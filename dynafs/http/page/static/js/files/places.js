/** Where files go when their place is taken: one question for all of them. */

import { ApiError, call, hasStatus } from "../api.js";
import { counted } from "../format.js";
import { h } from "../element.js";
import { choice } from "../fields.js";
import { ask } from "../notes.js";
import { newRequestKey, withRetries } from "../retries.js";
import { pagesBelow } from "./changes.js";
import { UNVERSIONED, readKeeping } from "./history/requests.js";
import { fate } from "./history/wording.js";
import { OVER_SIBLINGS, onlyOver } from "./unchanged.js";

/** Up to this many files of a folder are looked for one by one; for more, the folder is listed. */
const SINGLE_MAX = 8;
const NAMES_SHOWN = 3;
const SAFE_CHOICES = [
  ["skip", "Skip them", "What is there now stays; all others go on."],
  ["both", "Keep both", "New ones get a number after their name."],
];

/**
 * Return `places`, {path: where the file goes} without those that are skipped, and `replaced`, {path: ETag} of the files that
 * may be replaced; null when the question is not answered.
 *
 * @param {string} bucket @param {string[]} paths @param {Map<string, Listed>} taken from `takenPaths` @param {string} submit text of the button
 * @returns {Promise<{places: Map<string, string>, replaced: Map<string, string | undefined>} | null>}
 */
export async function placesFor(bucket, paths, taken, submit) {
  const places = new Map(paths.map((path) => [path, path]));
  // The empty marker of a folder is not worth a question.
  const isMarker = (/** @type {string} */ path) => path.endsWith("/") && taken.get(path)?.size_bytes === 0;
  const etagsOf = (/** @type {string[]} */ some) => new Map(some.map((path) => [path, taken.get(path)?.etag]));
  const markers = paths.filter(isMarker);
  const inTheWay = paths.filter((path) => taken.has(path) && !isMarker(path));
  if (!inTheWay.length) return { places, replaced: etagsOf(markers) };
  const answer = await askWhat(inTheWay, paths.length, submit, fate(await readKeeping(bucket).catch(() => UNVERSIONED)));
  if (!answer) return null;
  // A new name must not be that of another one of these files, either.
  const used = new Set([...taken.keys(), ...paths]);
  for (const path of inTheWay) {
    // The marker of a folder has no name to put a number after.
    if (answer === "skip" || (answer === "both" && path.endsWith("/"))) places.delete(path);
    else if (answer === "both") {
      const free = freePath(path, used);
      used.add(free);
      places.set(path, free);
    }
  }
  return { places, replaced: etagsOf(answer === "replace" ? [...markers, ...inTheWay] : markers) };
}

/**
 * Copy or move an object on the nodes.
 *
 * @param {{from_bucket: string, from_path: string, to_bucket: string, to_path: string, is_move?: boolean, content_type?: string, metadata?: Record<string, string>}} json
 * @param {string | undefined} etag of the object that it may replace @param {AbortSignal} [signal] ends the retries
 * @returns {Promise<boolean>} false if another object has taken the place
 */
export async function copyToPlace(json, etag, signal) {
  const copy = (/** @type {Record<string, string>} */ condition) => {
    const headers = { "Idempotency-Key": newRequestKey(), ...condition };
    return withRetries(() => call("POST", "/v1/copies", { json, headers }), signal);
  };
  try {
    await copy(onlyOver(etag));
    return true;
  } catch (error) {
    if (hasStatus(error, 412)) return false;
    if (!hasStatus(error, 501)) throw error;
  }
  // An available bucket has no conditional writes; a last look is the closest to one.
  const present = await withRetries(() => fileAt(json.to_bucket, json.to_path), signal);
  if (present && present.etag !== etag) return false;
  await copy(present ? OVER_SIBLINGS : {});
  return true;
}

/** The first name that begins with a path is the path itself, if it exists. @param {string} bucket @param {string} path @returns {Promise<Listed | null>} */
export async function fileAt(bucket, path) {
  const { files } = await call("GET", `/v1/files/${encodeURIComponent(bucket)}`, { query: { prefix: path, limit: 1 } });
  return files[0]?.path === path ? files[0] : null;
}

/** @param {string} bucket @param {string} prefix @param {string[]} paths @param {AbortSignal} [signal] @returns {Promise<Map<string, Listed>>} those that exist, and the names that `freePath` may not give them */
export async function takenPaths(bucket, prefix, paths, signal) {
  /** @param {string} start @param {string} [delimiter] */
  const filesBelow = async (start, delimiter) => {
    const files = [];
    for await (const page of pagesBelow(bucket, start, signal, delimiter)) files.push(...page);
    return files;
  };
  const isNested = (/** @type {string} */ path) => path.indexOf("/", prefix.length) >= 0;
  const direct = paths.filter((path) => !isNested(path));
  const folders = new Set(paths.filter(isNested).map((path) => path.slice(0, path.indexOf("/", prefix.length) + 1)));
  const looks = [...folders].map((folder) => filesBelow(folder));
  if (direct.length > SINGLE_MAX) looks.push(filesBelow(prefix, "/"));
  // Earlier ones may have numbers.
  else looks.push(...direct.map((path) => fileAt(bucket, path).then((file) => (file ? [file] : []))), ...direct.map((path) => filesBelow(`${path.slice(0, stemEnd(path))} (`, "/")));
  try {
    return new Map((await Promise.all(looks)).flat().map((file) => [file.path, file]));
  } catch (error) {
    // A bucket that is made with its first file has none.
    if (error instanceof ApiError && error.status === 404) return new Map();
    throw error;
  }
}

/** @param {string[]} paths that exist @param {number} all @param {string} submit @param {string} replaced its fate @returns {Promise<string | null>} */
function askWhat(paths, all, submit, replaced) {
  const names = paths.slice(0, NAMES_SHOWN).map((path) => path.slice(path.lastIndexOf("/") + 1));
  const rest = paths.length - names.length;
  const choices = h(
    "fieldset",
    { class: "choices" },
    h("legend", {}, `${names.join(", ")}${rest ? ` and ${counted(rest, "other")}` : ""}`),
    [["replace", "Replace them", `What is there now ${replaced}.`], ...SAFE_CHOICES].map(([value, title, text]) =>
      choice(h("input", { type: "radio", name: "choice", value, checked: value === "both", autofocus: value === "both" }), title, text),
    ),
  );
  const some = paths.length < all ? ` of ${all}` : "";
  const title = all === 1 ? "An object with this name exists" : `${counted(paths.length, "object")}${some} ${paths.length === 1 ? "exists" : "exist"} already`;
  return ask({ title, content: [choices], submit, read: () => /** @type {HTMLInputElement} */ (choices.querySelector("input:checked")).value });
}

/** @param {string} path @returns {number} where its extension begins */
function stemEnd(path) {
  const dot = path.lastIndexOf(".");
  return dot > path.lastIndexOf("/") + 1 ? dot : path.length;
}

/** @param {string} path @param {Set<string>} taken @returns {string} like "a (2).txt" */
export function freePath(path, taken) {
  const end = stemEnd(path);
  for (let number = 2; ; number += 1) {
    const free = `${path.slice(0, end)} (${number})${path.slice(end)}`;
    if (!taken.has(free)) return free;
  }
}
