/** Copying and moving objects and folders on the nodes. No contents pass through the browser. */

import { ApiError } from "../api.js";
import { h } from "../element.js";
import { counted } from "../format.js";
import { ask } from "../notes.js";
import { isBelow } from "../operations/journal.js";
import { operation } from "../operations/operate.js";
import { lookUp } from "../progress.js";
import { filesOf, outermost, pagesBelow, titleOf } from "./changes.js";
import { nodeSecond } from "./cutoff.js";
import { copyToPlace, placesFor, takenPaths } from "./places.js";

/** @typedef {import("./changes.js").Chosen & {to: string}} Route an entry, and the path that it gets */
/**
 * @typedef {object} Job
 * @property {string} bucket @property {string} toBucket @property {string} folder into which all routes lead @property {Route[]} routes
 * @property {boolean} isMove @property {number} startedMs
 * @property {[string, string][]} exceptions paths that do not follow their route, each with its place, or "" if it stays
 */

/** Each takes a request of the page, which has to stay open. */
const OBJECTS_MAX = 100_000;

/** @param {string} message */
export const refusal = (message) => new ApiError(message, 0, "request_invalid");

/** @param {string} path @returns {string} the folder in which an object or folder lies */
const parentOf = (path) => path.slice(0, path.slice(0, -1).lastIndexOf("/") + 1);

const move = operation("move", { done: "moved", prepare, left });
const copy = operation("copy", { done: "copied", prepare, left });

/**
 * Work out where entries go. They keep their names if there are several, or if the path ends with a slash.
 *
 * @param {Entry[]} entries @param {string} path in the destination bucket @returns {Route[]}
 */
export function routesTo(entries, path) {
  const isRenamed = entries.length === 1 && /[^/]$/.test(path);
  const folder = path.replace(/[^/]$/, "$&/");
  const routes = outermost(entries).map((one) => ({ ...one, to: isRenamed ? (one.isFolder ? folder : path) : folder + one.path.slice(parentOf(one.path).length) }));
  const taken = new Set();
  for (const { to } of routes) {
    if (taken.has(to)) throw refusal(`Two of these would both become ${to}.`);
    taken.add(to);
  }
  return routes;
}

/** Throw if an object would get the name of a folder, which is rarely what was meant. @param {string} bucket @param {Route[]} routes @param {string} path as it was typed */
export async function refuseFolderName(bucket, [{ isFolder, to }], path) {
  if (!isFolder && to === path && (await hasObjects(bucket, `${to}/`))) throw refusal(`${to} is a folder. To put the object into it, write ${to}/`);
}

/** @param {string} bucket @param {string} folder */
async function hasObjects(bucket, folder) {
  for await (const page of pagesBelow(bucket, folder)) if (page.length) return true;
  return false;
}

/** @param {string} bucket @param {string} toBucket @param {Route[]} routes @param {boolean} isMove */
export async function relocate(bucket, toBucket, routes, isMove) {
  const folder = parentOf(routes[0].to);
  const where = routes.length === 1 ? routes[0].to : folder;
  const title = `${isMove ? "Moving" : "Copying"} ${titleOf(routes)} to ${toBucket}/${where}`;
  const names = routes.flatMap(({ path, to }) => [`${bucket}/${path}`, `${toBucket}/${to}`]);
  // What a move leaves behind looks like a spare copy, and is the only one.
  const holdsNames = isMove && (routes.length > 1 || routes[0].isFolder);
  await (isMove ? move : copy)({ title, names, holdsNames, job: { bucket, toBucket, folder, routes, isMove, startedMs: await nodeSecond(), exceptions: [] } });
}

/** @param {Job} job @param {boolean} isContinued @returns {Promise<import("../operations/operate.js").Work | null>} */
async function prepare(job, isContinued) {
  const { bucket, toBucket, isMove } = job;
  const verb = isMove ? "Move" : "Copy";
  const { files, taken, arrived } = await lookUp("Looking for the objects", ({ signal }) => survey(job, isContinued, signal));
  const targets = new Set(toBucket === bucket ? files.map(({ to }) => to) : []);
  const overwritten = files.find(({ path }) => targets.has(path));
  if (overwritten) throw refusal(`Nothing was changed: ${overwritten.path} is one of the objects, and another one would replace it.`);
  if (!files.length && !isContinued) throw refusal("Nothing was changed: these objects no longer exist.");
  if (isMove && !isContinued && !(await mayMerge(job, [...taken.keys()]))) return null;
  const answer = await placesFor(toBucket, files.map(({ to }) => to).filter((to) => !arrived.has(to)), taken, verb);
  if (!answer) return null;
  noteExceptions(job, files, answer.places);
  /** @param {typeof files[0]} file @param {AbortSignal} signal */
  const send = async ({ path, to }, signal) => {
    const to_path = answer.places.get(to) ?? to;
    const json = { from_bucket: bucket, from_path: path, to_bucket: toBucket, to_path, is_move: isMove };
    if (await copyToPlace(json, answer.replaced.get(to) ?? arrived.get(to), signal)) return "";
    throw refusal(`${to_path} was stored meanwhile.`);
  };
  return { perform: (run) => run.each(files.filter(({ to }) => answer.places.has(to) || arrived.has(to)), (file) => send(file, run.signal)) };
}

/**
 * Store with the order what a later run could not tell: the names that have got a number, and the places inside a source folder.
 *
 * @param {Job} job @param {{path: string, to: string}[]} files @param {Map<string, string>} places
 */
function noteExceptions({ bucket, toBucket, routes, exceptions }, files, places) {
  const sources = new Set(routes.filter((one) => one.isFolder && toBucket === bucket).map((one) => one.path));
  for (const { path, to } of files) {
    const place = places.get(to);
    if (place && place !== to) exceptions.push([path, place]);
    if (place && (sources.has(place) || isBelow(place, sources))) exceptions.push([place, ""]);
  }
}

/**
 * List the objects to send, and what is at their destination.
 *
 * `arrived` has the ETags of the copies that an earlier run has made. If a move has not deleted their sources yet, it repeats them.
 *
 * @param {Job} job @param {boolean} isContinued @param {AbortSignal} signal
 */
async function survey({ bucket, toBucket, folder, routes, isMove, startedMs, exceptions }, isContinued, signal) {
  const destinations = new Map(routes.map(({ path, to }) => [path, to]));
  const decided = new Map(exceptions);
  const files = [];
  for await (const page of filesOf(bucket, routes, signal)) {
    for (const { path, etag, entry } of page) {
      const to = decided.get(path) ?? destinations.get(entry) + path.slice(entry.length);
      if (decided.get(path) !== "") files.push({ path, etag, to });
    }
    if (files.length > OBJECTS_MAX) throw refusal(`The console takes at most ${counted(OBJECTS_MAX, "object")} at once. For more, use dynafs ${isMove ? "mv" : "cp"} -r.`);
  }
  const taken = await takenPaths(toBucket, folder, files.map(({ to }) => to), signal);
  const hasArrived = (/** @type {Listed | undefined} */ found, /** @type {string} */ etag) => found?.etag === etag && found.modified_unix_ms >= startedMs;
  const arrived = new Map(isContinued ? files.filter(({ to, etag }) => hasArrived(taken.get(to), etag)).map(({ to, etag }) => [to, etag]) : []);
  return { files: isMove ? files : files.filter(({ to }) => !arrived.has(to)), taken, arrived };
}

/** @param {Job} job @param {AbortSignal} signal */
async function* left(job, signal) {
  yield (await survey(job, true, signal)).files;
}

/** Two folders cannot be told apart again once they are merged. @param {Job} job @param {string[]} taken paths at the destination */
async function mayMerge({ routes, folder }, taken) {
  const existing = new Set(taken.map((path) => path.slice(0, path.indexOf("/", folder.length) + 1)));
  const merged = routes.filter(({ isFolder, to }) => isFolder && existing.has(to));
  if (!merged.length) return true;
  const which = merged.length === 1 ? `The folder ${merged[0].to} exists` : `${counted(merged.length, "folder")} of these names exist`;
  const content = [h("p", {}, `${which} already. The objects would be mixed with those there. You are asked before any is replaced.`)];
  return ask({ title: "Merge the folders?", content, submit: "Merge", read: () => true });
}
