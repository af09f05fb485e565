/** What stands in place of buckets and objects while the store imports MinIO's volume. */

import { ApiError, call } from "../api.js";
import { fill, h } from "../element.js";
import { icon } from "../icons.js";
import { mayUse } from "../session.js";

const POLL_MS = 3000;
let timer = 0;

/** @param {unknown} error @returns {error is ApiError} */
export const isImporting = (error) => error instanceof ApiError && error.code === "import_under_way";

/** Explain the wait, and load the page again when it is over. @param {Context} context @param {ApiError} error */
export function showImport(context, error) {
  const { view, session, signal } = context;
  if (signal.aborted) return;
  // Operators have the progress in the banner.
  const progress = !mayUse(session, "cluster") && h("p", {}, error.message);
  fill(view, h("div", { class: "empty" }, icon("bucket"), h("h2", {}, "Your objects are on their way from MinIO"), progress, h("p", {}, "They appear here when the import is complete.")));
  const onRefusal = (/** @type {unknown} */ next) => showImport(context, isImporting(next) ? next : error);
  clearTimeout(timer);
  timer = setTimeout(() => call("GET", "/v1/files", { query: { limit: 1 }, signal }).then(() => location.reload(), onRefusal), POLL_MS);
}
