/** The editor for the policy of a bucket or key, or a named one. The node validates it during typing. */

import { ApiError, call, readForEditing, sentence } from "../api.js";
import { fill, h, redraw, verbatim } from "../element.js";
import { changeAccess } from "../keys/lockout.js";
import { ask, note, noteFailure } from "../notes.js";
import { ignoredAclsWarning } from "./acls.js";
import { keyUrl, nameOf } from "./grants.js";
import { KEY_EXAMPLES, bucketExamples } from "./policy_examples.js";

/** @typedef {{message: string, line: number, column: number}} Problem line and column count from 1 */
/** @typedef {{bucket?: string, key?: string, parent?: string, named?: string}} Holder what gets the policy, so that the node checks it as saving does */

/** The pause in typing after which the text is validated. */
const PAUSE_MS = 400;
const STATUS_ID = "policy-status";
const IMPORTED = "It applies to requests without a key. Keys get only the statements that were added after the import, and that deny something or name them.";
/** @type {Record<string, string>} */
const MEANINGS = {
  minio: "It has the meaning that MinIO gives it, also after an edit.",
  both: "Without a key, it allows only what both MinIO's rules and Amazon's allow.",
};

/** @param {string} bucket */
export function editBucketPolicy(bucket) {
  const text = "It applies to every request for this bucket, yours included. A Deny overrides any Allow or grant.";
  return editPolicy(`/v1/buckets/${encodeURIComponent(bucket)}/policy`, `Policy of the bucket “${bucket}”`, text, { bucket }).catch(noteFailure);
}

/** @param {Key} key */
export function editKeyPolicy(key) {
  const text = "An Allow adds to the key's grants. A Deny overrides any Allow or grant.";
  return editPolicy(`${keyUrl(key.id)}/policy`, `Policy of the key “${nameOf(key)}”`, text, { key: key.id }).catch(noteFailure);
}

/** @param {string} path @param {string} title @param {string} text @param {Holder} holder @returns {Promise<boolean>} whether it has changed */
async function editPolicy(path, title, text, holder) {
  const { bucket } = holder;
  const send = bucket ? call : changeAccess;
  const { value, headers, rules } = await readForEditing(path);
  const editor = new PolicyEditor(value.policy, { holder, rules });
  const read = async () => {
    if (!editor.isChanged) return "";
    await editor.save((policy) => (policy ? send("PUT", path, { json: { policy }, headers }) : send("DELETE", path, { headers })));
    return editor.isEmpty ? "Policy removed" : "Policy saved";
  };
  const outcome = await ask({ title, content: [h("p", { class: "soft" }, bucket && rules === "minio" ? IMPORTED : text), ...(bucket ? [ignoredAclsWarning()] : []), editor.element], submit: "Save policy", hasChanges: () => editor.isChanged, read });
  if (outcome) note(outcome);
  return Boolean(outcome);
}

export class PolicyEditor {
  /** @param {string} text @param {{holder: Holder, rules?: string, isRequired?: boolean, examples?: Record<string, string>}} options `rules` is "minio" for a policy with MinIO's meaning */
  constructor(text, { holder, rules, isRequired = false, examples = holder.bucket ? bucketExamples(holder.bucket) : KEY_EXAMPLES }) {
    this.holder = holder;
    this.isRequired = isRequired;
    this.examples = examples;
    this.timer = 0;
    this.lines = h("pre", { "aria-hidden": "true" });
    this.area = h("textarea", {
      value: text, "aria-label": "Policy", "aria-describedby": STATUS_ID, placeholder: "Paste a policy in Amazon's JSON format",
      wrap: "off", spellcheck: "false", autocapitalize: "off", autofocus: true,
      oninput: () => this.onInput(), onscroll: () => this.alignLines(),
    });
    this.area.setSelectionRange(0, 0);
    /** as the text area has it, which normalizes line ends */
    this.saved = this.area.value;
    this.status = h("p", { id: STATUS_ID, role: "status" });
    this.tools = h("div", { class: "tools" });
    const meaning = MEANINGS[rules ?? ""];
    this.element = h("div", { class: "policy-editor" }, meaning && h("p", { class: "soft" }, meaning), h("div", { class: "code" }, this.lines, this.area), h("footer", {}, this.status, this.tools));
    this.drawLines();
    void this.validate();
  }

  get isEmpty() {
    return !this.area.value.trim();
  }

  get isChanged() {
    return this.area.value !== this.saved;
  }

  onInput() {
    this.show("soft", "Checking…");
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.validate(), PAUSE_MS);
  }

  async validate() {
    const policy = this.area.value;
    if (this.isEmpty) {
      const examples = Object.entries(this.examples).map(([label, text]) => [label, () => this.replace(text)]);
      this.show("soft", `${this.saved && !this.isRequired ? "Saving removes the policy" : "There is no policy"}. Examples:`, Object.fromEntries(examples));
      return;
    }
    const found = await call("POST", "/v1/policies/validate", { json: { policy, ...this.holder } }).catch((error) => error);
    if (policy !== this.area.value) return;
    if (found instanceof Error) this.show("bad", found.message);
    else if (found.problems.length) this.showProblem(found.problems[0]);
    // Formatting an invalid text could hide its error: JSON.parse drops a repeated field.
    else this.show("good", "The policy is valid.", { Format: () => this.replace(JSON.stringify(JSON.parse(policy), null, 2)), Clear: () => this.replace("") });
  }

  /** @param {string} kind a class @param {string} text @param {Record<string, () => void>} [tools] by their labels @param {number} [badLine] */
  show(kind, text, tools = {}, badLine = 0) {
    this.status.className = kind;
    fill(this.status, text);
    redraw(this.tools, Object.entries(tools).map(([label, onclick]) => h("button", { type: "button", onclick }, label)));
    this.area.setAttribute("aria-invalid", String(badLine > 0));
    this.drawLines(badLine);
  }

  /** @param {Problem} problem */
  showProblem(problem) {
    this.show("bad", sentence(`Line ${problem.line}, column ${problem.column}: ${problem.message}`), { "Go to error": () => this.goTo(problem) }, problem.line);
  }

  /** @param {(policy: string) => Promise<any>} send gets the text, "" for none @param {string} [conflict] what the status 412 means */
  async save(send, conflict = "someone else has changed this policy. Copy your text, then open the policy again.") {
    if (this.isEmpty && this.isRequired) throw new ApiError("Write a policy, or start from an example.", 0, "request_invalid");
    try {
      return (await send(this.isEmpty ? "" : this.area.value)) ?? true;
    } catch (error) {
      throw error instanceof ApiError ? this.explain(error, conflict) : error;
    }
  }

  /** @param {ApiError} error why the text was not saved @param {string} conflict @returns {ApiError} what the dialog says below */
  explain(error, conflict) {
    const saying = (/** @type {string} */ text) => new ApiError(`Not saved: ${text}`, error.status, error.code);
    if (error.status === 412) return saying(conflict);
    const [problem] = error.evidence.problems ?? [];
    if (!problem) return error;
    this.showProblem(problem);
    this.goTo(problem);
    return saying(`see line ${problem.line}.`);
  }

  /** @param {Problem} problem */
  goTo({ line, column }) {
    const lines = this.area.value.split("\n");
    // The node counts code points, the text area UTF-16 units.
    const offset = [...lines.slice(0, line - 1), [...(lines[line - 1] ?? "")].slice(0, column - 1).join("")].join("\n").length;
    // Browsers scroll to the caret when the focus arrives.
    this.area.blur();
    this.area.setSelectionRange(offset, offset);
    this.area.focus();
  }

  /** @param {string} text */
  replace(text) {
    this.area.value = text;
    this.goTo({ message: "", line: 1, column: 1 });
    this.area.dispatchEvent(new Event("input", { bubbles: true }));
  }

  drawLines(badLine = 0) {
    const numbers = this.area.value.split("\n").map((_, i) => `${String(i + 1).padStart(4)}\n`);
    /** @param {number} from @param {number} [to] */
    const part = (from, to) => verbatim(numbers.slice(from, to).join(""));
    if (badLine) fill(this.lines, part(0, badLine - 1), h("mark", {}, part(badLine - 1, badLine)), part(badLine));
    else fill(this.lines, part(0));
    this.alignLines();
  }

  alignLines() {
    this.lines.style.top = `${-this.area.scrollTop}px`;
  }
}
