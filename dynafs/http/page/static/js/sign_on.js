/** Logging in through an OpenID Connect provider. */

import { beginSession, call, pathOnNode, rooted } from "./api.js";
import { h } from "./element.js";

const RETURN_TO = "dynafs-return-to";
/** Of the login that began here. Not in sessionStorage: a provider may finish in another tab, by a link in a mail. */
const STATE = "dynafs-login-state";

/** @param {(error: Error) => void} onfailure @returns {Promise<HTMLElement[]>} a button for each provider */
export async function signOnButtons(onfailure) {
  // Keys must work even if this fails.
  const { providers } = await call("GET", "/v1/login").catch(() => ({ providers: [] }));
  return providers.map((/** @type {string} */ name) => h("button", { type: "button", onclick: () => begin(name).catch(onfailure) }, name === "default" ? "Use single sign-on" : `Continue with ${name}`));
}

/** @param {string} provider */
async function begin(provider) {
  const { url } = await call("POST", `/v1/login/${provider}`);
  sessionStorage.setItem(RETURN_TO, location.href);
  localStorage.setItem(STATE, new URL(url).searchParams.get("state") ?? "");
  location.assign(url);
}

/** Finish a login if a provider has just sent the browser back. @returns {Promise<string>} why it failed, or "" */
export async function finishSignOn() {
  const provider = /^\/ui\/login\/([\w-]+)$/.exec(pathOnNode(location))?.[1];
  if (!provider) return "";
  const query = new URLSearchParams(location.search);
  history.replaceState(null, "", sessionStorage.getItem(RETURN_TO) ?? rooted("/ui/files/"));
  sessionStorage.removeItem(RETURN_TO);
  // Anyone can make such a link, so only an error code is shown, not a text.
  if (!query.has("code")) return `The provider refused the login (${/^\w{1,40}$/.exec(query.get("error") ?? "") ?? "no code"}).`;
  const json = { code: query.get("code"), state: query.get("state") ?? "" };
  // The node compares the state with a cookie, but a page on another port can plant the cookie of its author's login.
  if (json.state !== localStorage.getItem(STATE)) return "This login did not begin here; try again.";
  localStorage.removeItem(STATE);
  return beginSession(`/v1/login/${provider}/finish`, json).then(() => "", (error) => error.message);
}
