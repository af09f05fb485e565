/** Access keys: who may do what, and until when. */

import { mayManageKeys } from "../access/allowed.js";
import { ignoredAclsWarning } from "../access/acls.js";
import { checkAccess } from "../access/check.js";
import { ANONYMOUS, changeGrant, grantChip, grantsOf, keyUrl, nameOf } from "../access/grants.js";
import { editKeyPolicy } from "../access/policy_editor.js";
import { ApiError, call, sentence, url } from "../api.js";
import { h } from "../element.js";
import { s3Footer } from "../endpoints.js";
import { field, textInput } from "../fields.js";
import { ago, counted, moment } from "../format.js";
import { icon } from "../icons.js";
import { ask, askForSecret, command, confirmByTyping, note } from "../notes.js";
import { chips, chooseGroups, choosePolicies } from "../teams/names.js";
import { expiryButtons, expiryFields, lockoutWarning, stateOf } from "./expiry.js";
import { filteredList, itemRow, rowButtons, showList } from "./list_view.js";
import { rightsFields } from "./rights_fields.js";
import { lostSecret, secretDialog } from "./secret.js";

/** How many service accounts the question about revoking their parent names. */
const ACCOUNTS_NAMED = 10;

/** @param {Context} context */
export function showKeys(context) {
  const load = async (/** @type {Draw} */ draw) => {
    /** @type {{keys: Key[], uses: Uses}} */
    const { keys, uses } = await call("GET", "/v1/keys", { signal: context.signal });
    return keys.map((key) => ({ words: [key.id, key.name, key.parent, ...(key.groups ?? []), ...(key.policies ?? [])], row: () => keyRow(key, keys, uses, draw) }));
  };
  const list = filteredList("Filter keys", load, nothing());
  return showList(context, "Keys", list, "New key", () => makeKey(list.draw), s3Footer());
}

function nothing() {
  return h(
    "div",
    { class: "empty" },
    icon("keys"),
    h("h2", {}, "No keys yet"),
    h("p", {}, "A key lets a program or a person do only what they need. Make one here, or from a terminal:"),
    command("dynafs key create backup --allow photos=read"),
  );
}

/** @typedef {{since_unix_ms: number, last_unix_ms: Record<string, number>}} Uses */

/** @param {Key} key @param {Uses} uses @returns {HTMLElement} */
function lastUse(key, uses) {
  const last_unix_ms = uses.last_unix_ms[key.id];
  if (last_unix_ms) return h("span", { title: moment(last_unix_ms) }, `Used ${ago(last_unix_ms)}`);
  // Nodes remember uses since they started.
  const since_unix_ms = Math.max(uses.since_unix_ms, key.created_unix_ms);
  return h("span", { title: moment(since_unix_ms) }, since_unix_ms === key.created_unix_ms ? "Never used" : `Not used since ${moment(since_unix_ms)}`);
}

/** @param {NonNullable<Key["trust"]>} trust @returns {HTMLElement} */
function holders({ provider, match, like = {} }) {
  const test = (/** @type {string} */ name, /** @type {string} */ sign, /** @type {string[] | undefined} */ values) => (values ? [`${name} ${sign} ${values.join(" or ")}`] : []);
  const claims = Object.keys({ ...match, ...like }).map((name) => [...test(name, "=", match[name]), ...test(name, "like", like[name])].join(" or "));
  return h("span", {}, `Role for users of provider ${provider} with ${claims.join(" and ") || "its name in the role claim"}`);
}

/** @param {Key} key @param {Key[]} keys @param {Uses} uses @param {() => Promise<void>} draw @param {HTMLElement} [first] one more button */
export function keyRow(key, keys, uses, draw, first) {
  const grants = Object.entries(grantsOf(key)).map(([bucket, rights]) => grantChip(key, bucket, rights, draw));
  const cluster = key.rights.length > 0 && grantChip(key, "", key.rights, draw);
  const onclick = () => editKeyPolicy(key).then(draw);
  const policy = key.id !== ANONYMOUS && h("button", { class: key.policy ? "" : "plain", onclick }, key.policy ? [icon("code"), "Edit policy"] : [icon("add"), "Policy"]);
  const add = h("button", { class: "plain", onclick: () => allow(key, draw) }, icon("add"), "Allow");
  const check = h("button", { class: "plain", onclick: () => checkAccess(keys, key.id) }, icon("search"), "Check");
  const unreadable = key.is_unreadable && h("span", { class: "bad" }, "Rejected: sealed with another cluster secret. Repair it with ", h("code", {}, `dynafs key reissue ${key.id}`));
  const made = h("span", { title: moment(key.created_unix_ms) }, `Made ${ago(key.created_unix_ms)}`);
  const facts = h("span", { class: "facts soft" }, key.parent && h("span", {}, `Service account of ${key.parent}`), made, stateOf(key), key.trust ? holders(key.trust) : lastUse(key, uses), key.self_service && h("span", {}, "Self-service"));
  const warnings = (key.parent ? [] : (key.warnings ?? [])).map((text) => h("span", { class: "attention" }, sentence(text)));
  const what = [h("strong", {}, nameOf(key)), nameOf(key) !== key.id && h("code", { class: "soft" }, key.id), facts, unreadable, ...warnings];
  // A service account has no permissions of its own.
  const actions = [first, ...(key.parent || !mayManageKeys() ? [] : [add, policy]), ...userButtons(key, draw), check, ...(key.id === ANONYMOUS ? [] : expiryButtons(key, draw))];
  const removal = rowButtons(nameOf(key), draw)("", "remove", () => revoke(key, keys), "Revoke");
  return itemRow(key.id, what, [cluster, ...grants, ...chips("group", key.groups, { disabled: key.disabled_groups }), ...chips("policy", key.policies)], actions, removal);
}

/** @param {Key} key @param {Draw} draw */
function userButtons(key, draw) {
  if (key.trust || key.id === ANONYMOUS) return [];
  const name = nameOf(key);
  const href = url("/ui/keys/credentials", { key: key.parent || key.id });
  const credentials = h("a", { class: "button plain", href, "aria-label": `Credentials of ${key.parent || name}` }, icon("lock"), "Credentials");
  if (key.parent || !mayManageKeys()) return [credentials];
  const button = rowButtons(name, draw);
  return [button("Groups", "group", () => chooseGroups(name, key.id)), button("Named policies", "code", () => choosePolicies(name, keyUrl(key.id))), credentials];
}

/** @param {Key} key @param {() => Promise<void>} draw */
async function allow(key, draw) {
  const fields = rightsFields();
  const done = await ask({
    title: `Allow ${nameOf(key)}`, content: [...fields.content, ...(key.id === ANONYMOUS ? [ignoredAclsWarning()] : [])], submit: "Allow",
    read: async () => {
      const { scope, rights, cluster } = fields.read();
      if (!scope && !cluster.length) throw new ApiError("Name a bucket, or choose a permission in the cluster.", 0, "request_invalid");
      if (scope) await changeGrant(key.id, "allow", scope, rights);
      await changeGrant(key.id, "allow", "", cluster);
      return true;
    },
  });
  if (done) await draw();
}

/** @param {() => Promise<void>} draw */
async function makeKey(draw) {
  const name = h("input", { required: true, maxlength: 100, placeholder: "backup", autocomplete: "off", autofocus: true });
  const id = textInput({ placeholder: "generated" });
  const expiry = expiryFields(0);
  const fields = rightsFields();
  await askForSecret({
    title: "New key", submit: "Make key", lost: lostSecret("key"), show: secretDialog,
    content: [h("div", { class: "side-by-side" }, field("Name", name), field("Id (optional)", id)), ...fields.content, ...expiry.content],
    read: () => {
      const { scope, rights, cluster } = fields.read();
      const json = { name: name.value, id: id.value.trim() || undefined, grants: scope ? { [scope]: rights } : {}, rights: cluster, expires_unix_ms: expiry.read() };
      return call("POST", "/v1/keys", { json });
    },
  });
  await draw();
}

/** @param {Key} key @param {Key[]} keys */
async function revoke(key, keys) {
  const name = nameOf(key);
  const act = () => call("DELETE", keyUrl(key.id));
  const effect = key.trust ? "Every session that has this role ends within 5 seconds." : "Everything that uses this key is refused within 5 seconds, and so are the links it signed.";
  const text = [await lockoutWarning(key), effect, await endingAccounts(key), remainingAccounts(key, keys)].filter(Boolean).join(" ");
  if (await confirmByTyping({ title: `Revoke a ${key.trust ? "role" : "key"}`, text, name, submit: "Revoke", act })) note(`${name} is revoked`);
}

/** @param {Key} key @returns {Promise<string>} */
async function endingAccounts(key) {
  if (key.parent || key.trust || key.id === ANONYMOUS) return "";
  // A key must be revocable even if its accounts cannot be read.
  const found = await call("GET", "/v1/accounts", { query: { parent: key.id } }).catch(() => null);
  if (!found) return "This also revokes any service accounts that it has.";
  return found.accounts.length ? `This also revokes its ${accountsInWords(found.accounts)}.` : "";
}

/** An imported service account may be stored as an independent key with its parent's user name. @param {Key} key @param {Key[]} keys */
function remainingAccounts(key, keys) {
  const found = keys.filter((one) => !one.parent && one.id !== key.id && one.username === key.id && one.name.startsWith("MinIO: "));
  return found.length ? `Its ${accountsInWords(found)}, from an earlier import, must be revoked separately.` : "";
}

/** @param {Key[]} accounts */
function accountsInWords(accounts) {
  const ids = accounts.slice(0, ACCOUNTS_NAMED).map(({ id }) => id);
  return `${counted(accounts.length, "service account")} (${ids.join(", ")}${accounts.length > ACCOUNTS_NAMED ? ", …" : ""})`;
}
