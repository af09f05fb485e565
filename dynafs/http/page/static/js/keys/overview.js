/** Access keys: who may do what, and until when. */

import { ApiError, call } from "../api.js";
import { fill, h } from "../element.js";
import { ago, moment } from "../format.js";
import { icon } from "../icons.js";
import { ask, command, confirmByTyping, note, noteFailure } from "../notes.js";

const RIGHTS = ["get", "list", "read", "write", "purge", "admin", "create"];
const CLUSTER_RIGHTS = [
  ["inspect", "See nodes, jobs and metrics"],
  ["operate", "Change the ring, nodes and keys"],
];
const DAY_MS = 24 * 3600 * 1000;
const LIFETIMES = [
  ["0", "never"],
  ["1", "after a day"],
  ["7", "after a week"],
  ["30", "after 30 days"],
  ["365", "after a year"],
];

/**
 * @typedef {object} Key
 * @property {string} id @property {string} name @property {number} created_unix_ms @property {number} expires_unix_ms
 * @property {Record<string, string[]>} grants @property {string[]} rights @property {boolean} [is_unreadable]
 * @property {Record<string, string[]>} [full_grants] if `grants` omits rights that older clients do not know
 */

/** @param {import("../main.js").Context} context */
export async function showKeys({ view, signal }) {
  document.title = "Keys – dynafs";
  const body = h("div", { class: "view-body" });
  const draw = async () => {
    try {
      const { keys, uses } = await call("GET", "/v1/keys", { signal });
      fill(body, keys.length ? h("ul", { class: "keys" }, keys.map((/** @type {Key} */ key) => row(key, uses, draw))) : nothing());
    } catch (error) {
      noteFailure(error);
    }
  };
  const add = h("button", { class: "primary", onclick: () => makeKey(draw) }, icon("add"), "New key");
  fill(view, h("header", { class: "view-head" }, h("h1", { class: "grow" }, "Keys"), add), body);
  await draw();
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

/** @param {Key} key @param {Uses} uses @param {() => Promise<void>} draw */
function row(key, uses, draw) {
  const isOver = key.expires_unix_ms > 0 && key.expires_unix_ms <= Date.now();
  const end = key.expires_unix_ms ? `${isOver ? "Expired" : "Expires"} ${moment(key.expires_unix_ms)}` : "Never expires";
  const grants = Object.entries(key.full_grants ?? key.grants).map(([bucket, rights]) => grant(key, bucket, rights, draw));
  const cluster = key.rights.length > 0 && grant(key, "", key.rights, draw);
  const unreadable = key.is_unreadable && h("span", { class: "bad" }, "Rejected: sealed with another cluster secret. Repair it with ", h("code", {}, `dynafs key reissue ${key.id}`));
  return h(
    "li",
    { class: "key" },
    h("div", { class: "what" }, h("strong", {}, key.name || key.id), h("code", { class: "soft" }, key.id), h("span", { class: "facts soft" }, h("span", { title: moment(key.created_unix_ms) }, `Made ${ago(key.created_unix_ms)}`), h("span", { class: isOver ? "bad" : "" }, end), lastUse(key, uses)), unreadable),
    h("ul", { class: "grants" }, cluster, grants, h("li", {}, h("button", { class: "plain", onclick: () => allow(key, draw) }, icon("add"), "Allow"))),
    h("button", { class: "plain square", onclick: () => revoke(key, draw), title: "Revoke", "aria-label": `Revoke ${key.name || key.id}` }, icon("remove")),
  );
}

/** @param {Key} key @param {string} bucket @param {string[]} rights @param {() => Promise<void>} draw */
function grant(key, bucket, rights, draw) {
  const place = bucket === "*" ? "all buckets" : bucket || "cluster";
  const text = `${place}: ${rights.join(", ")}`;
  const deny = async () => {
    await call("POST", `/v1/keys/${key.id}/deny`, { json: { bucket, rights } }).catch(noteFailure);
    await draw();
  };
  return h("li", { class: "grant" }, text, h("button", { class: "plain square", onclick: deny, title: "Take back", "aria-label": `Take back ${text}` }, icon("close")));
}

/** A field for a bucket and boxes for its rights. */
function rightsFields() {
  const bucket = h("input", { placeholder: "photos, team-* or *", pattern: "[A-Za-z0-9][A-Za-z0-9._\\-]{0,62}\\*?|\\*", autocomplete: "off", spellcheck: "false" });
  const boxes = RIGHTS.map((right) => h("label", { class: "box" }, h("input", { type: "checkbox", value: right, checked: right === "read" }), right));
  const chosen = () => boxes.map((box) => /** @type {HTMLInputElement} */ (box.firstElementChild)).filter((box) => box.checked).map((box) => box.value);
  const cluster = CLUSTER_RIGHTS.map(([right, text]) => h("label", { class: "box" }, h("input", { type: "checkbox", value: right }), text));
  const ofCluster = () => cluster.map((box) => /** @type {HTMLInputElement} */ (box.firstElementChild)).filter((box) => box.checked).map((box) => box.value);
  const content = [
    h("label", { class: "field" }, h("span", {}, "Bucket"), bucket),
    h("div", { class: "boxes" }, boxes),
    h("p", { class: "soft" }, "In a versioned bucket, only purge and admin can remove versions for good."),
    h("fieldset", { class: "boxes" }, h("legend", {}, "Rights in the cluster"), cluster),
  ];
  return { content, read: () => ({ bucket: bucket.value, rights: chosen(), cluster: ofCluster() }) };
}

/** @param {Key} key @param {() => Promise<void>} draw */
async function allow(key, draw) {
  const fields = rightsFields();
  const done = await ask({
    title: `Allow ${key.name || key.id}`, content: fields.content, submit: "Allow",
    read: async () => {
      const { bucket, rights, cluster } = fields.read();
      if (!bucket && !cluster.length) throw new ApiError("Name a bucket, or choose a right in the cluster.", 0, "request_invalid");
      if (bucket) await call("POST", `/v1/keys/${key.id}/allow`, { json: { bucket, rights } });
      if (cluster.length) await call("POST", `/v1/keys/${key.id}/allow`, { json: { rights: cluster } });
      return true;
    },
  });
  if (done) await draw();
}

/** @param {() => Promise<void>} draw */
async function makeKey(draw) {
  const name = h("input", { required: true, maxlength: 100, placeholder: "backup", autocomplete: "off", autofocus: true });
  const ends = h("select", {}, LIFETIMES.map(([days, text]) => h("option", { value: days }, text)));
  const fields = rightsFields();
  const made = await ask({
    title: "New key", submit: "Make key",
    content: [h("label", { class: "field" }, h("span", {}, "Name"), name), ...fields.content, h("label", { class: "field" }, h("span", {}, "Expires"), ends)],
    read: () => {
      const { bucket, rights, cluster } = fields.read();
      const days = Number(ends.value);
      const json = { name: name.value, grants: bucket && rights.length ? { [bucket]: rights } : {}, rights: cluster, expires_unix_ms: days ? Date.now() + days * DAY_MS : 0 };
      return call("POST", "/v1/keys", { json });
    },
  });
  if (!made) return;
  await draw();
  await showSecret(made);
}

/** @param {{key: Key, secret: string}} made */
function showSecret({ key, secret }) {
  const content = [
    h("p", {}, "This is the only time that the secret is shown. Keep it in a safe place."),
    command(`export DYNAFS_TOKEN=${key.id}.${secret}`),
    command(`curl -H 'Authorization: Bearer ${key.id}.${secret}' ${location.origin}/v1/files`),
  ];
  return ask({ title: `Key ${key.name}`, content, submit: "Done", isResult: true, read: () => true });
}

/** @param {Key} key @param {() => Promise<void>} draw */
async function revoke(key, draw) {
  const name = key.name || key.id;
  const act = () => call("DELETE", `/v1/keys/${key.id}`);
  const text = "Everything that uses this key is refused within 10 seconds, and so are the links it signed.";
  if (!(await confirmByTyping({ title: "Revoke a key", text, name, submit: "Revoke", act }))) return;
  note(`${name} is revoked`);
  await draw();
}
