/** When a key ends: changing its expiry, and disabling and enabling it. */

import { mayManageKeys } from "../access/allowed.js";
import { isExpired, keyUrl, nameOf } from "../access/grants.js";
import { ApiError, call, saveIfUnchanged, sentence } from "../api.js";
import { h } from "../element.js";
import { field, timeField } from "../fields.js";
import { moment } from "../format.js";
import { ask, confirmByTyping, note } from "../notes.js";
import { rowButtons } from "./list_view.js";
import { WAY_BACK } from "./lockout.js";

const DAY_MS = 24 * 3600 * 1000;
/** Roles are disabled by an expiry in 1970. So are keys while a node is down and the cluster has yet to enable teams. */
const DISABLED_UNIX_MS = DAY_MS;
const LIFETIMES = [
  ["0", "never"],
  ["1", "after a day"],
  ["7", "after a week"],
  ["30", "after 30 days"],
  ["365", "after a year"],
  ["time", "at a time…"],
];

/** @param {Key} key */
const isDisabled = (key) => key.expires_unix_ms > 0 && key.expires_unix_ms <= DISABLED_UNIX_MS;

/** @param {Key} key @param {number} expires_unix_ms @param {Record<string, string>} [headers] @returns {Promise<Key>} */
const setExpiry = (key, expires_unix_ms, headers) => call("POST", `${keyUrl(key.id)}/expire`, { json: { expires_unix_ms }, headers });

/** @param {Key} key */
export function stateOf(key) {
  const hasEnded = key.is_disabled || isExpired(key);
  // The warnings of a service account say that its parent stops it.
  const stopped = key.parent && key.warnings?.join(" ");
  return h("span", { class: hasEnded || stopped ? "bad" : "" }, stopped ? [hasEnded && `${expiryInWords(key)}. `, sentence(stopped)] : expiryInWords(key));
}

/** @param {Key} key */
function expiryInWords(key) {
  if (key.is_disabled || isDisabled(key)) return "Disabled";
  return key.expires_unix_ms ? `${isExpired(key) ? "Expired" : "Expires"} ${moment(key.expires_unix_ms)}` : "Never expires";
}

/** @param {number | null} current 0 for never; null makes the user choose */
export function expiryFields(current) {
  const time = timeField(current || Date.now() + DAY_MS);
  const exact = field(`Time (${time.zone})`, time.input);
  const onchange = () => {
    exact.hidden = time.input.disabled = lifetime.value !== "time";
  };
  const options = [...(current === null ? [["", "Choose…"]] : []), ...LIFETIMES];
  const lifetime = h("select", { required: true, onchange }, options.map(([value, text]) => h("option", { value }, text)));
  if (current) lifetime.value = "time";
  onchange();
  const read = () => {
    if (lifetime.value === "0") return 0;
    if (lifetime.value !== "time") return Date.now() + Number(lifetime.value) * DAY_MS;
    if (time.read() <= Date.now()) throw new ApiError("Choose a time in the future.", 0, "request_invalid");
    return time.read();
  };
  return { content: [field("Expires", lifetime), exact], read };
}

/** Asks the node, since another tab may have logged in anew. @param {Key} key @returns {Promise<string>} empty if this login outlives the key */
export async function lockoutWarning(key) {
  const { id, parent } = await call("GET", "/v1/session");
  if (id === key.id) return `You are logged in with this key, and are logged out when it ends. ${WAY_BACK}`;
  if (parent === key.id) return `You are logged in with a service account of this key, and are logged out when it ends. ${WAY_BACK}`;
  // A session does not name its roles.
  return key.trust && id.startsWith("sso:") ? `If your own login has this role, you are logged out when it ends. ${WAY_BACK}` : "";
}

/** @param {Key} key @param {() => Promise<void>} draw @returns {HTMLElement[]} */
export function expiryButtons(key, draw) {
  const button = rowButtons(nameOf(key), draw);
  const expiry = button("Expiry", "clock", () => editExpiry(key));
  const disabling = button("Disable", "pause", () => disable(key), "Disable");
  // All else sets an expiry, which could also extend a key.
  if (!mayManageKeys()) return key.is_disabled || isExpired(key) || key.trust ? [] : [disabling];
  if (key.is_disabled) return [button("Enable", "play", () => call("POST", `${keyUrl(key.id)}/enable`), "Enable"), expiry];
  if (isDisabled(key)) return [button("Enable", "play", () => editExpiry(key), "Enable")];
  return isExpired(key) ? [expiry] : [disabling, expiry];
}

/** @param {Key} key */
async function editExpiry(key) {
  const warning = await lockoutWarning(key);
  // A key that was meant to end must not come back for ever by default.
  const fields = expiryFields(isExpired(key) ? null : key.expires_unix_ms);
  /** @type {HTMLElement[]} */
  const content = [...fields.content];
  if (isExpired(key) && !key.is_disabled) content.push(h("p", { class: "soft" }, "It works again as before, and so do its links and sessions that have not run out."));
  else if (warning) content.push(h("p", { class: "attention" }, warning));
  const read = async () => {
    const wanted = fields.read();
    // Saving would enable a key that someone has disabled since the list was read.
    return saveIfUnchanged(keyUrl(key.id), "this key", (now) => [key.expires_unix_ms, wanted].includes(now.expires_unix_ms), (headers) => setExpiry(key, wanted, headers));
  };
  const [title, submit] = isDisabled(key) ? ["Enable", "Enable"] : ["Expiry of", "Save"];
  const changed = await ask({ title: `${title} ${nameOf(key)}`, content, submit, read });
  if (changed) note(`${nameOf(key)}: ${expiryInWords(changed)}`);
}

/** @param {Key} key */
async function disable(key) {
  const byExpiry = Boolean(key.trust);
  const name = nameOf(key);
  const warning = await lockoutWarning(key);
  const text = [
    warning,
    `Everything that uses this ${key.trust ? "role" : "key"} is refused within 5 seconds, until it is enabled again. It keeps its ${key.trust ? "" : "secret and "}permissions.`,
    !byExpiry && !key.parent && "Its service accounts are refused, too.",
    byExpiry && key.expires_unix_ms > 0 && `Its expiry, ${moment(key.expires_unix_ms)}, is not kept: enabling asks for a new one.`,
  ].filter(Boolean).join(" ");
  const dialog = { title: `Disable ${name}`, submit: "Disable" };
  const expire = (/** @type {unknown} */ error) => {
    if (!(error instanceof ApiError && error.code === "not_safe")) throw error;
    note("A node is down, so the key is disabled by its expiry. Enabling asks for a new one.", { lasts_ms: 12000 });
    return setExpiry(key, DISABLED_UNIX_MS);
  };
  const act = () => (byExpiry ? setExpiry(key, DISABLED_UNIX_MS) : call("POST", `${keyUrl(key.id)}/disable`).catch(expire));
  const done = warning ? await confirmByTyping({ ...dialog, text, name, act }) : await ask({ ...dialog, content: [h("p", {}, text)], isDanger: true, read: act });
  if (done) note(`${name} is disabled`);
}
