/**
 * A dialog that edits a list of rules. The node validates them, and its error appears at the field that it names.
 *
 * A control changes its own field of a rule, and only when it is used. So whatever the form cannot show is saved as it came.
 */

import { ApiError, call, readForEditing, sentence } from "../api.js";
import { fill, h } from "../element.js";
import { icon } from "../icons.js";
import { ask, note, noteFailure } from "../notes.js";

/** @typedef {Record<string, any>} Rule */
/**
 * @typedef {object} RuleKind
 * @property {string} setting the last part of its route
 * @property {string} title @property {string} text
 * @property {(others: Rule[]) => Rule} create
 * @property {(rule: Rule) => HTMLElement[]} fields each with the name of its field in `data-field`
 * @property {(rule: Rule) => string} [effect] in words
 * @property {(rules: Rule[], save: () => Promise<unknown>) => Promise<unknown>} [review] calls `save`, or throws
 * @property {boolean} [isOrdered]
 */

const PROBLEM_ID = "rule-problem";

/** @param {string} bucket @param {RuleKind} kind */
export async function editRules(bucket, kind) {
  const path = `/v1/buckets/${encodeURIComponent(bucket)}/${kind.setting}`;
  const saved = await readForEditing(path).catch(noteFailure);
  if (!saved) return;
  /** @type {Rule[]} */
  const rules = saved.value.rules;
  const list = h("div", { class: "stack" });
  const draw = (/** @type {number} */ focused) => {
    fill(list, rules.length ? rules.map((_, i) => ruleCard(kind, rules, i, draw)) : h("p", {}, "This bucket has no rules."));
    (list.children[focused]?.querySelector("input") ?? add).focus();
  };
  const add = h("button", { type: "button", onclick: () => draw(rules.push(kind.create(rules)) - 1) }, icon("add"), "Add rule");
  draw(0);
  const read = async () => {
    clearProblem(list);
    try {
      const save = () => call("PUT", path, { json: { rules }, headers: saved.headers });
      return await (kind.review ? kind.review(rules, save) : save());
    } catch (error) {
      throw error instanceof ApiError ? showProblem(list, error) : error;
    }
  };
  const content = [h("p", { class: "soft" }, kind.text), list, h("div", {}, add)];
  if (await ask({ title: `${kind.title} of “${bucket}”`, content, submit: "Save rules", read })) note(`${kind.title} saved`);
}

/** @param {RuleKind} kind @param {Rule[]} rules @param {number} index @param {(focused: number) => void} draw */
function ruleCard(kind, rules, index, draw) {
  const rule = rules[index];
  const remove = () => {
    rules.splice(index, 1);
    draw(index);
  };
  const moveUp = () => {
    rules.splice(index - 1, 2, rule, rules[index - 1]);
    draw(index - 1);
  };
  const effect = h("p", { class: "attention" }, kind.effect?.(rule));
  const up = kind.isOrdered && index > 0 && h("button", { type: "button", class: "plain", onclick: moveUp }, icon("up"), "Move up");
  const foot = h("div", { class: "wide inline" }, effect, up, h("button", { type: "button", class: "plain", onclick: remove }, icon("remove"), "Remove"));
  const oninput = () => {
    clearProblem(card);
    fill(effect, kind.effect?.(rule));
  };
  const card = h("fieldset", { class: "rule", oninput }, h("legend", {}, `Rule ${index + 1}`), kind.fields(rule), foot);
  return card;
}

/** Show an error at its field. @param {HTMLElement} list @param {ApiError} error @returns {ApiError} what the dialog says below */
function showProblem(list, error) {
  const saying = (/** @type {string} */ text) => new ApiError(text, error.status, error.code);
  if (error.status === 412) return saying("Not saved: someone else has changed these rules. Open them again to see how.");
  const [index, name] = error.evidence.at ?? [];
  const field = list.children[index]?.querySelector(`[data-field="${name}"]`);
  const control = field?.querySelector("input, textarea");
  if (!field || !(control instanceof HTMLElement)) return error;
  field.append(h("p", { class: "bad", id: PROBLEM_ID }, sentence(error.message.replace(/^Rules: /, ""))));
  control.setAttribute("aria-invalid", "true");
  control.setAttribute("aria-describedby", PROBLEM_ID);
  control.focus();
  return saying(`Not saved: see rule ${index + 1}.`);
}

/** @param {HTMLElement} within */
function clearProblem(within) {
  within.querySelector(`#${PROBLEM_ID}`)?.remove();
  for (const name of ["aria-invalid", "aria-describedby"]) within.querySelector(`[${name}]`)?.removeAttribute(name);
}
