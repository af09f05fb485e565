/** Files and whole folders that people choose or drop. */

import { fill, h } from "../element.js";
import { note } from "../notes.js";

/** @typedef {{file: File, path: string}} PickedFile path: as it stands below the folder chosen, with its folders */

/** Open the browser's dialog for files. @param {(files: PickedFile[]) => void} onpicked */
export function pickFiles(onpicked) {
  pick(h("input", { type: "file", multiple: true }), onpicked);
}

/** Open the browser's dialog for a folder, with all files below it. @param {(files: PickedFile[]) => void} onpicked */
export function pickFolder(onpicked) {
  pick(h("input", { type: "file", webkitdirectory: true }), (files) => (files.length ? onpicked(files) : note("That folder has no files.")));
}

/** @param {HTMLInputElement} field @param {(files: PickedFile[]) => void} onpicked */
function pick(field, onpicked) {
  field.addEventListener("change", () => onpicked([...(field.files ?? [])].map((file) => ({ file, path: file.webkitRelativePath || file.name }))));
  field.click();
}

/**
 * Take what is dropped on an element.
 *
 * Dropped anywhere, files go to the folder that is shown; on an element with `data-folder`, to that one.
 *
 * @param {HTMLElement} element @param {string} bucket @param {string} prefix of the folder that is shown
 * @param {(files: PickedFile[], folder: string) => void} ondropped @param {AbortSignal} signal
 */
export function dropZone(element, bucket, prefix, ondropped, signal) {
  const place = h("strong", {});
  const cover = h("div", { class: "drop-cover", hidden: true }, place);
  /** @param {Event} event @returns {string} */
  const folderOf = (event) => {
    const target = event.target instanceof Element ? event.target.closest("[data-folder]") : null;
    return target instanceof HTMLElement ? target.dataset.folder ?? prefix : prefix;
  };
  element.append(cover);
  let depth = 0;
  /** @param {number} change */
  const enter = (change) => {
    depth = Math.max(0, depth + change);
    cover.hidden = depth === 0;
  };
  /** @param {DragEvent} event */
  const hasFiles = (event) => event.dataTransfer?.types.includes("Files") ?? false;
  /** @param {DragEvent} event */
  const over = (event) => {
    event.preventDefault();
    const text = `Drop to upload to ${bucket}/${folderOf(event)}`;
    if (place.textContent !== text) fill(place, text);
  };
  document.addEventListener("dragenter", (event) => hasFiles(event) && enter(1), { signal });
  document.addEventListener("dragleave", (event) => hasFiles(event) && enter(-1), { signal });
  document.addEventListener("dragover", (event) => hasFiles(event) && over(event), { signal });
  document.addEventListener(
    "drop",
    async (event) => {
      if (!hasFiles(event) || !event.dataTransfer) return;
      event.preventDefault();
      enter(-depth);
      const folder = folderOf(event);
      // The list is empty after the first await, so every entry is taken from it before.
      const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter((one) => one !== null);
      const unreadable = (/** @type {Error} */ error) => void note(`Nothing was uploaded: a dropped file cannot be read. ${error.message}`, { isFailure: true, lasts_ms: 12000 });
      const found = await Promise.all(entries.map(filesOf)).catch(unreadable);
      if (found) ondropped(found.flat(), folder);
    },
    { signal },
  );
}

/** @param {FileSystemEntry} entry @returns {Promise<PickedFile[]>} */
async function filesOf(entry) {
  if (entry.isFile) {
    const file = await new Promise((resolve, reject) => /** @type {FileSystemFileEntry} */ (entry).file(resolve, reject));
    return [{ file, path: entry.fullPath.replace(/^\//, "") }];
  }
  const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader();
  const found = [];
  for (;;) {
    /** @type {FileSystemEntry[]} */
    const some = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    // An empty file whose name ends with "/" keeps an empty folder.
    if (!some.length && !found.length) return [{ file: new File([], `${entry.name}/`, { type: "application/x-directory" }), path: `${entry.fullPath.replace(/^\//, "")}/` }];
    if (!some.length) return (await Promise.all(found.map(filesOf))).flat();
    found.push(...some);
  }
}
