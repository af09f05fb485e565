/** Single sign-on: the OpenID Connect providers, and the roles that their users get. */

import { mayManageKeys } from "../access/allowed.js";
import { call, sentence } from "../api.js";
import { fill, h, redraw, setTitle } from "../element.js";
import { breadcrumb } from "../fields.js";
import { icon } from "../icons.js";
import { keyRow } from "../keys/overview.js";
import { askText, confirmByTyping, note, noteFailure } from "../notes.js";
import { editProvider } from "./provider_form.js";
import { editRole } from "./role_form.js";

/** @param {Context} context */
export async function showProviders({ view, signal }) {
  setTitle("Single sign-on");
  const providerList = h("div", {}, h("p", { class: "soft" }, "Asking the providers…"));
  const roleList = h("div");
  /** @type {Promise<Provider[]>} */
  let listed = Promise.resolve([]);
  // Apart from the roles, since the node waits for a provider that does not reply.
  const drawProviders = async () => {
    const mine = (listed = call("GET", "/v1/providers", { signal }).then((found) => found.providers));
    const providers = await mine;
    if (mine !== listed) return;
    redraw(providerList, providers.length ? h("ul", { class: "keys" }, providers.map((/** @type {Provider} */ one) => providerRow(one, draw))) : h("p", { class: "soft" }, "No providers yet. With one, people log in with their own account, and programs trade its tokens for temporary credentials."));
  };
  const drawRoles = async () => {
    const { keys, uses } = await call("GET", "/v1/keys", { signal });
    const edit = (/** @type {Key} */ role) => h("button", { hidden: !mayManageKeys(), onclick: () => openRole(role) }, icon("edit"), "Who gets it");
    const rows = keys.flatMap((/** @type {Key} */ key) => (key.trust ? [keyRow(key, keys, uses, redrawRoles, edit(key))] : []));
    redraw(roleList, rows.length ? h("ul", { class: "keys" }, rows) : h("p", { class: "soft" }, "No roles yet. A role gives permissions to users of a provider; without one, nobody can log in."));
  };
  const redrawRoles = () => drawRoles().catch(noteFailure);
  const draw = () => Promise.all([drawProviders().catch(noteFailure), redrawRoles()]);
  const openRole = (/** @type {Key | undefined} */ role) => listed.then((providers) => editRole(providers, role)).catch(noteFailure).then(redrawRoles);
  const crumbs = breadcrumb("Keys", "/ui/keys", "Single sign-on", "/ui/keys/sign-on");
  const sections = [section("Providers", "New provider", async () => (await editProvider()) && draw(), providerList), section("Roles", "New role", () => openRole(undefined), roleList)];
  fill(view, h("header", { class: "view-head" }, crumbs), h("div", { class: "view-body sign-on" }, sections));
  await draw();
}

/** @param {string} title @param {string} label of the button @param {() => unknown} onclick @param {HTMLElement} list */
function section(title, label, onclick, list) {
  return h("section", { "aria-label": title }, h("header", {}, h("h2", {}, title), mayManageKeys() && h("button", { class: "primary", onclick }, icon("add"), label)), list);
}

/** @param {Provider} provider @param {() => Promise<unknown>} draw */
function providerRow(provider, draw) {
  const { name, settings, problem } = provider;
  const facts = [`Client ${settings.client_id}`, settings.console === false ? "For programs only" : "On the login page", settings.strict_audience && "Strict audience"];
  const state = h("span", { class: problem ? "bad" : "good" }, problem ? sentence(problem) : "Reachable");
  return h(
    "li",
    { class: "key", "data-key": name },
    h("div", { class: "what" }, h("strong", {}, name), h("code", {}, settings.issuer), h("span", { class: "facts soft" }, facts.map((fact) => fact && h("span", {}, fact))), state),
    h("div", { class: "grants" }, mayManageKeys() && h("button", { onclick: async () => (await editProvider(provider)) && draw() }, icon("edit"), "Edit"), h("button", { onclick: () => logOutUser(name) }, "Log out a user…")),
    h("button", { class: "plain square", onclick: async () => (await remove(name)) && draw(), title: "Remove", "aria-label": `Remove ${name}` }, icon("remove")),
  );
}

/** @param {string} name */
async function logOutUser(name) {
  const hint = "The exact sub, preferred_username or email. Only the provider can keep the user from logging in again.";
  const read = (/** @type {string} */ user) => call("POST", `/v1/providers/${name}/revoke`, { json: { user } }).then(() => user);
  const user = await askText({ title: `Log out a user of ${name}`, label: "User", hint, submit: "Log out", read });
  if (user) note(`Any sessions of ${user} end within 5 seconds`);
}

/** @param {string} name */
function remove(name) {
  const text = "All sessions of its users end within 5 seconds. Its roles stay, and apply again to a new provider of this name.";
  return confirmByTyping({ title: "Remove a provider", text, name, submit: "Remove", act: () => call("DELETE", `/v1/providers/${name}`) });
}
