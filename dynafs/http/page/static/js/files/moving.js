/** Renaming, and moving to another folder, also by dragging entries onto one. No contents move. */

import { counted } from "../format.js";
import { askText, noteFailure } from "../notes.js";
import { refusal, refuseFolderName, relocate, routesTo } from "./relocating.js";

/** What dragged entries are called while they are dragged. */
const DRAGGED = "application/x-dynafs-entries";

/**
 * Rename a file or folder, or move entries to another folder of their bucket.
 *
 * @param {string} bucket @param {string} prefix of the folder that is shown @param {Entry[]} entries @param {boolean} isVersioned
 */
export async function moveEntries(bucket, prefix, entries, isVersioned) {
  const only = entries.length === 1 ? entries[0] : null;
  const routes = await askText({
    title: only ? `Rename or move ${only.name}` : `Move ${counted(entries.length, "entry", "entries")}`,
    label: `${only ? "Path" : "Folder"} in ${bucket}`,
    value: only ? only.path.replace(/\/$/, "") : prefix,
    hint: `${only ? "A path that ends with “/” keeps the name. " : ""}Folders are made as needed.${isVersioned ? " The history stays under the old name." : ""}`,
    submit: "Move",
    read: async (text) => {
      // A leading slash is a habit, unless this folder's own path has one.
      const wanted = prefix.startsWith("/") ? text : text.replace(/^\/+/, "");
      const found = routesTo(entries, wanted).filter(({ path, to }) => to !== path);
      if (found.some(isIntoItself)) throw refusal("A folder cannot move into itself.");
      if (found.length) await refuseFolderName(bucket, found, wanted);
      return found;
    },
  });
  if (routes?.length) await relocate(bucket, bucket, routes, true);
}

/** @param {import("./relocating.js").Route} route */
const isIntoItself = ({ isFolder, path, to }) => isFolder && to.startsWith(path);

/**
 * Let entries be dragged onto folders: elements with `data-folder`, a path in the bucket.
 *
 * @param {HTMLElement} view @param {string} bucket @param {() => Entry[]} chosen what is dragged
 * @param {AbortSignal} signal
 */
export function dragToFolders(view, bucket, chosen, signal) {
  /** @param {DragEvent} event @returns {HTMLElement | null} */
  const folderOf = (event) => (event.dataTransfer?.types.includes(DRAGGED) ? /** @type {Element} */ (event.target).closest("[data-folder]") : null);
  const mark = (/** @type {Element | null} */ folder) => {
    for (const one of view.querySelectorAll(".drop-target")) if (one !== folder) one.classList.remove("drop-target");
    folder?.classList.add("drop-target");
  };
  view.addEventListener("dragstart", (event) => event.dataTransfer?.setData(DRAGGED, bucket), { signal });
  view.addEventListener("dragend", () => mark(null), { signal });
  view.addEventListener(
    "dragover",
    (event) => {
      const folder = folderOf(event);
      mark(folder);
      if (folder) event.preventDefault();
    },
    { signal },
  );
  view.addEventListener(
    "drop",
    (event) => {
      const folder = folderOf(event)?.dataset.folder;
      if (folder === undefined) return;
      event.preventDefault();
      dropEntries(bucket, chosen(), folder).catch(noteFailure);
    },
    { signal },
  );
}

/** @param {string} bucket @param {Entry[]} entries @param {string} folder */
async function dropEntries(bucket, entries, folder) {
  const routes = routesTo(entries, folder).filter((one) => one.to !== one.path && !isIntoItself(one));
  if (routes.length) await relocate(bucket, bucket, routes, true);
}
