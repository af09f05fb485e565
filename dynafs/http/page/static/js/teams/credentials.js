/** A key's secret and its service accounts: for the key's own user, and for operators. */

import { mayDo, mayManageKeys } from "../access/allowed.js";
import { isExpired, keyUrl, nameOf } from "../access/grants.js";
import { PolicyEditor } from "../access/policy_editor.js";
import { ACCOUNT_EXAMPLES } from "../access/policy_examples.js";
import { beginSession, call, pathOnNode, saveIfUnchanged } from "../api.js";
import { fill, h, setTitle } from "../element.js";
import { breadcrumb, choice, editable, field } from "../fields.js";
import { icon } from "../icons.js";
import { expiryFields, stateOf } from "../keys/expiry.js";
import { filteredList, itemRow, rowButtons } from "../keys/list_view.js";
import { changeAccess } from "../keys/lockout.js";
import { lostSecret, secretDialog } from "../keys/secret.js";
import { ask, askForSecret, confirmByTyping, doubtAbout, note, noteFailure } from "../notes.js";

/** As many as a node draws. */
const SECRET_SIZE_BYTES = 30;

/** @param {string} id */
const accountUrl = (id) => `/v1/accounts/${encodeURIComponent(id)}`;

/** Operators name a key in the address; without one, the page is the user's own. @param {Context} context */
export async function showCredentials({ view, route, session, signal }) {
  setTitle("Credentials");
  fill(view);
  const id = route.query.get("key");
  /** @type {Key | undefined} */
  const key = id ? await call("GET", keyUrl(id), { signal }).catch(noteFailure) : session;
  if (!key) return;
  const rotation = mayDo("admin:CreateUser") && h("button", { onclick: () => rotate(key, id ? keyUrl(id) : "/v1/session").catch(noteFailure) }, icon("retry"), "New secret");
  const secret = h("section", { class: "stack", "aria-label": "Secret" }, h("header", {}, h("h2", {}, "Secret of ", h("code", {}, key.id)), rotation), id && h("p", { class: "soft" }, stateOf(key)), id && selfService(key));
  const head = id ? breadcrumb("Keys", "/ui/keys", nameOf(key), pathOnNode(location) + location.search) : h("h1", {}, "Credentials");
  fill(view, h("header", { class: "view-head" }, head), h("div", { class: "view-body sign-on" }, secret, accountsSection(key.id, signal)));
}

/** @param {Key} key */
function selfService(key) {
  const onchange = () =>
    call(box.checked ? "PUT" : "DELETE", `${keyUrl(key.id)}/self-service`).then(({ self_service }) => note(`Self-service is ${self_service ? "on" : "off"}`), (error) => {
      box.checked = !box.checked;
      noteFailure(error);
    });
  const box = h("input", { type: "checkbox", checked: key.self_service, disabled: !key.self_service && !mayManageKeys(), onchange });
  return choice(box, "Self-service", "The key's user may replace its secret and manage its service accounts.");
}

/** @param {Key} key @param {string} path of the key, the account or the session */
async function rotate(key, path) {
  const { id } = await call("GET", "/v1/session");
  const text = `The present secret is refused within 5 seconds, and so are its sessions and the links it signed.${key.parent ? "" : " Service accounts keep working."}`;
  const read = async () => {
    // The page draws the secret, so that it can show it even if the reply is lost. The old one may be gone by then.
    const secret = btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(SECRET_SIZE_BYTES)))).replaceAll("+", "-").replaceAll("/", "_");
    const doubt = await call("POST", `${path}/secret`, { json: { secret } }).then(() => "", (error) => doubtAbout(error) || Promise.reject(error));
    const refused = () => void (doubt || note("Log in again with the new secret", { lasts_ms: 12000 }));
    const login = id === key.id && (await beginSession("/v1/session", { id, secret }).catch(refused));
    const notes = doubt && !login ? [`${doubt} The secret may or may not have been replaced by this one. Keep both until you have tried them.`] : [];
    return { key: { ...key, notes }, secret };
  };
  await askForSecret({ title: `New secret for ${nameOf(key)}`, content: [h("p", {}, text)], submit: "Replace secret", isDanger: true, read, show: secretDialog });
}

/** @param {string} parent @param {AbortSignal} signal */
function accountsSection(parent, signal) {
  const load = async (/** @type {Draw} */ draw) => {
    /** @type {{accounts: Key[]}} */
    const { accounts } = await call("GET", "/v1/accounts", { query: { parent }, signal });
    return accounts.map((account) => ({ words: [account.id, account.name, account.description], row: () => accountRow(account, draw) }));
  };
  const nothing = h("p", { class: "soft" }, "None yet. A service account is a key for a program. It may do at most what its parent may do, and ends with it.");
  const { filter, body, draw } = filteredList("Filter accounts", load, nothing);
  const make = async () => {
    const form = termsForm(null, { parent }, (terms) => call("POST", "/v1/accounts", { json: { ...terms, parent } }));
    await askForSecret({ title: "New service account", submit: "Make account", ...form, lost: lostSecret("account"), show: secretDialog });
    await draw();
  };
  void draw();
  const head = h("header", { class: "list-head" }, h("h2", {}, "Service accounts"), filter, mayDo("admin:CreateServiceAccount") && h("button", { class: "primary", onclick: make }, icon("add"), "New account"));
  return h("section", { "aria-label": "Service accounts" }, head, body);
}

/** @param {Key} account @param {Draw} draw */
function accountRow(account, draw) {
  const name = nameOf(account);
  const button = rowButtons(name, draw);
  const address = accountUrl(account.id);
  const change = (/** @type {Record<string, any>} */ json) => {
    const isAsShown = (/** @type {any} */ now) => Object.keys(json).every((one) => [account[/** @type {keyof Key} */ (one)], json[one]].includes(now[one]));
    return saveIfUnchanged(address, "this account", isAsShown, (headers) => changeAccess("POST", address, { json, headers }));
  };
  const revoke = async () => {
    const text = "Everything that uses this account is refused within 5 seconds, and so are the links it signed.";
    if (await confirmByTyping({ title: "Revoke a service account", text, name, submit: "Revoke", act: () => changeAccess("DELETE", accountUrl(account.id)) })) note(`${name} is revoked`);
  };
  const what = [h("strong", {}, name), h("code", { class: "soft" }, account.id), h("span", { class: "soft" }, account.description), h("span", { class: "facts soft" }, stateOf(account))];
  const [verb, picture] = account.is_disabled ? ["Enable", "play"] : ["Disable", "pause"];
  const actions = [
    button("Edit", "edit", () => ask({ title: `Edit ${name}`, submit: "Save", ...termsForm(account, { key: account.id }, change) }), "Edit"),
    button("New secret", "retry", () => rotate(account, accountUrl(account.id))),
    button(verb, picture, () => changeAccess("POST", address, { json: { is_disabled: !account.is_disabled } }), verb),
  ];
  const reach = h("li", { class: "grant" }, account.policy ? `narrowed by a policy${account.policy_rules === "minio" ? " with MinIO's rules" : ""}` : "all permissions of its parent");
  return itemRow(account.id, what, [reach], mayDo("admin:UpdateServiceAccount") ? actions : [], button("", "remove", revoke, "Revoke"));
}

/** Only changed fields are sent. @param {Key | null} account @param {import("../access/policy_editor.js").Holder} holder @param {(terms: object) => Promise<any>} save */
function termsForm(account, holder, save) {
  const name = editable(account?.name ?? "", { maxlength: 100, autofocus: true });
  const description = editable(account?.description ?? "", { maxlength: 256 });
  const expiry = expiryFields(account && isExpired(account) ? null : (account?.expires_unix_ms ?? 0));
  const editor = new PolicyEditor(account?.policy ?? "", { holder, rules: account?.policy_rules, examples: ACCOUNT_EXAMPLES });
  const hint = h("p", { class: "soft" }, "Without a policy, the account has all permissions of its parent. With one, it has only those that the policy allows too.");
  const read = () => {
    const fields = Object.entries({ name: name.read(), description: description.read(), expires_unix_ms: expiry.read() });
    const terms = Object.fromEntries(fields.filter(([one, value]) => value !== account?.[/** @type {keyof Key} */ (one)]));
    return editor.save((policy) => save(editor.isChanged ? { ...terms, policy } : terms), "someone else has changed this account. Copy your policy, then open the account again.");
  };
  const content = [h("div", { class: "side-by-side" }, field("Name", name.input), field("Description", description.input), ...expiry.content), hint, editor.element];
  return { content, hasChanges: () => editor.isChanged, read };
}
