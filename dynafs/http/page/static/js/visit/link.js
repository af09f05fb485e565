/** The link that this page was opened with, /share/ID#SECRET/FOLDER/, and its requests. No login of the console counts. */

import { ApiError, errorOf, pathOnNode, rooted, sentence, url } from "../api.js";

const TIMEOUT_MS = 30_000;
export const BASE = `/share/${pathOnNode(location).split("/")[2]}`;

/** @typedef {{title: string, kind: "download" | "upload", expires_unix_ms: number, left_bytes: number}} Visit */

export const secret = () => location.hash.slice(1).split("/")[0];
export const authorization = () => `Bearer ${encodeURIComponent(secret())}`;

/** @param {number} status 0 if there was no reply @param {string} body */
export function failure(status, body) {
  if (!status) return new ApiError("The server does not reply. Check your connection.", 0, "unreachable");
  const error = errorOf(status, body);
  error.message = sentence(error.message);
  return error;
}

/** Throws ApiError. @param {string} method @param {string} path @param {Record<string, string>} [query] @returns {Promise<any>} */
export async function request(method, path, query) {
  const options = { method, headers: { Authorization: authorization() }, signal: AbortSignal.timeout(TIMEOUT_MS) };
  const replied = fetch(rooted(url(`${BASE}/${path}`, query)), options).then(async (one) => ({ status: one.status, body: await one.text() }));
  const { status, body } = await replied.catch(() => ({ status: 0, body: "" }));
  if (status !== 200) throw failure(status, body);
  return JSON.parse(body);
}
