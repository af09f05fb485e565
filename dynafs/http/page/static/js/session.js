/** The access key of this visit, by a session cookie; none on a node that needs no key. */

import { learnActions, mayDo, mayInspect, mayOperate } from "./access/allowed.js";
import { nameOf } from "./access/grants.js";
import { beginSession, call, endSession, hadSession, whenUnauthorized } from "./api.js";
import { fill, h } from "./element.js";
import { learnEndpoints } from "./endpoints.js";
import { showKeyboardHelp } from "./help.js";
import { icon } from "./icons.js";
import { mayLogOut } from "./leaving.js";
import { finishSignOn, signOnButtons } from "./sign_on.js";

/** Carries the failure of a logout over the reload, to the login. */
const LOGOUT_FAILURE = "dynafs-logout-failure";

/**
 * @typedef {object} Session
 * @property {string} id @property {string} name @property {boolean} needs_key @property {number} expires_unix_ms
 * @property {Record<string, string[]>} grants @property {string[]} rights
 * @property {boolean} [self_service] @property {boolean} [has_trash] @property {string[]} [actions]
 * @property {import("./endpoints.js").Endpoints | null} [endpoints]
 */

/** Resolve to the session, after a login where the node needs a key. @returns {Promise<Session>} */
export async function openSession() {
  const failure = (await finishSignOn()) || (sessionStorage.getItem(LOGOUT_FAILURE) ?? "");
  sessionStorage.removeItem(LOGOUT_FAILURE);
  const session = await call("GET", "/v1/session").catch(offerReload);
  const isAnonymous = session.needs_key && session.id === "anonymous";
  const opened = isAnonymous ? await logIn(failure || (hadSession() ? "Your session has ended. Log in again." : "")) : session;
  whenUnauthorized(() => location.reload());
  learnEndpoints(opened);
  learnActions(opened);
  return opened;
}

/** Without a session there is no view that could show a failure. @param {Error} error @returns {Promise<never>} */
function offerReload(error) {
  const again = h("button", { class: "primary", onclick: () => location.reload() }, "Try again");
  document.body.prepend(h("main", { class: "login-page" }, h("div", { class: "login stack" }, h("p", { class: "bad", role: "alert" }, error.message), again)));
  return new Promise(() => {});
}

/** @param {Session} session @param {string} place @returns {boolean} whether the key may use a part of the console */
export function mayUse(session, place) {
  if (place === "keys" || place === "targets") return mayOperate();
  if (place === "trash") return Boolean(session.has_trash) && mayOperate();
  // Operators find theirs under Keys.
  if (place === "credentials") return mayDo("admin:ListServiceAccounts") && !mayOperate();
  if (place === "cluster" || place === "activity") return mayInspect();
  return true;
}

export async function logOut() {
  if (!(await mayLogOut())) return;
  await endSession().catch((error) => {
    sessionStorage.setItem(LOGOUT_FAILURE, `The session may not have ended, and a copy of its cookie would then work until it expires. ${error.message}`);
  });
  location.reload();
}

/** Show the login until a key is accepted. @param {string} failure of a single sign-on or a logout @returns {Promise<Session>} */
function logIn(failure) {
  return new Promise((resolve) => {
    const id = h("input", { name: "username", autocomplete: "username", required: true, spellcheck: "false" });
    const secret = h("input", { name: "password", type: "password", autocomplete: "current-password", required: true });
    const problem = h("p", { class: "bad", role: "alert" }, failure);
    const button = h("button", { class: "primary", type: "submit" }, "Log in");
    const onsubmit = async (/** @type {Event} */ event) => {
      event.preventDefault();
      button.disabled = true;
      try {
        const session = await (await beginSession("/v1/session", { id: id.value.trim(), secret: secret.value })).json();
        page.remove();
        resolve(session);
      } catch (error) {
        fill(problem, error instanceof Error ? error.message : String(error));
        secret.select();
      } finally {
        button.disabled = false;
      }
    };
    const hint = h("p", { class: "soft" }, "On the node's machine, ", h("code", {}, "dynafs credentials --data DIR"), " prints them as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.");
    const form = h(
      "form",
      { class: "login stack", onsubmit },
      h("h1", {}, "Log in to dynafs"),
      h("label", { class: "field" }, h("span", {}, "Access key"), id),
      h("label", { class: "field" }, h("span", {}, "Secret key"), secret),
      problem,
      button,
      hint,
    );
    const page = h("main", { class: "login-page" }, form);
    document.body.prepend(page);
    id.focus();
    void signOnButtons((error) => fill(problem, error.message)).then((buttons) => button.after(...buttons));
  });
}

/** @param {Session} session @returns {(Node | string)[]} what stands at the end of the navigation */
export function account(session) {
  const help = h("button", { class: "plain", onclick: showKeyboardHelp }, h("kbd", {}, "?"), "Keyboard");
  if (!session.needs_key) return [help];
  const out = h("button", { class: "plain out", onclick: logOut }, icon("exit"), "Log out");
  return [help, out, h("span", { title: session.id }, `${session.id.startsWith("sso:") ? "User" : "Key"}: ${nameOf(session)}`)];
}
