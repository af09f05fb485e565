/** Short notes at the bottom of the page, and dialogs: what happened, what can be undone, what has to be confirmed. */

import { ApiError, withoutLogin } from "./api.js";
import { fill, h, multiline } from "./element.js";
import { editable } from "./fields.js";
import { icon } from "./icons.js";
import { escaped } from "./text.js";

/** Where notes appear; the shell puts it above what is at the bottom of the page. */
export const shelf = h("div", { class: "notes", role: "status", "aria-live": "polite" });

/**
 * Show a note for a while. Returns a function that removes it.
 *
 * @param {string} text
 * @param {{action?: string, onaction?: () => void, lasts_ms?: number, isFailure?: boolean}} [options]
 * @returns {() => void}
 */
export function note(text, { action, onaction, lasts_ms = 5000, isFailure = false } = {}) {
  const remove = () => {
    clearTimeout(timer);
    one.remove();
  };
  const act = () => {
    remove();
    onaction?.();
  };
  const one = h(
    "div",
    { class: isFailure ? "note failure" : "note" },
    h("span", {}, text),
    action && h("button", { onclick: act }, action),
    h("button", { class: "plain square", onclick: remove, "aria-label": "Close this note" }, icon("close")),
  );
  // Several requests at once fail for the same reason.
  for (const other of shelf.querySelectorAll(".failure")) if (other.textContent === one.textContent) other.remove();
  const timer = setTimeout(remove, lasts_ms);
  shelf.append(one);
  return remove;
}

/** @param {unknown} error what a call threw; anything but an ApiError is a fault of the page and is thrown on */
export function noteFailure(error) {
  if (error instanceof DOMException && error.name === "AbortError") return;
  if (!(error instanceof ApiError)) throw error;
  if (error.status !== 401) note(error.message, { isFailure: true, lasts_ms: 12000 });
}

/**
 * Show a dialog with a form; resolve to what `read` returns when it is submitted, to null when it is closed.
 *
 * @template T
 * @param {object} options
 * @param {string} options.title
 * @param {(HTMLElement | string)[]} options.content
 * @param {string} options.submit the text of the button
 * @param {boolean} [options.isDanger]
 * @param {boolean} [options.isResult] it shows what was done; there is nothing to cancel
 * @param {boolean} [options.staysOpen] it can be submitted again and again
 * @param {boolean} [options.isHeld] neither Cancel, Escape nor going back closes it while `read` runs, or while it is a result
 * @param {() => boolean} [options.hasChanges] whether Escape would discard work
 * @param {() => T | Promise<T>} options.read may throw ApiError: the dialog stays, with the message
 * @returns {Promise<T | null>}
 */
export function ask({ title, content, submit, isDanger = false, isResult = false, staysOpen = false, isHeld = false, hasChanges, read }) {
  return new Promise((resolve) => {
    /** @type {T | null} */
    let result = null;
    const problem = h("p", { class: "bad", role: "alert" });
    const button = h("button", { class: isDanger ? "danger" : "primary", type: "submit" }, submit);
    const holds = () => isHeld && result === null && (isResult || button.disabled);
    const close = () => (holds() ? fill(problem, isResult ? `Press ${submit} when you have saved it.` : "The request is sent. Wait for the node's reply.") : dialog.close());
    const onsubmit = async (/** @type {Event} */ event) => {
      event.preventDefault();
      const hadFocus = document.activeElement === button;
      button.disabled = true;
      fill(problem);
      try {
        result = await read();
        if (!staysOpen) dialog.close();
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        fill(problem, error.message);
      } finally {
        button.disabled = false;
        if (hadFocus && dialog.open && document.activeElement === document.body) button.focus();
      }
    };
    const cancel = !isResult && h("button", { type: "button", onclick: close }, staysOpen ? "Close" : "Cancel");
    const form = h("form", { onsubmit, oninput: () => fill(problem) }, h("h1", {}, title), ...content, problem, h("div", { class: "actions" }, cancel, button));
    const oncancel = (/** @type {Event} */ event) => {
      if (!holds() && !hasChanges?.()) return;
      event.preventDefault();
      if (holds()) close();
      else fill(problem, "There are unsaved changes. Cancel discards them.");
    };
    const dialog = h("dialog", { "aria-label": title, oncancel }, form);
    // What the dialog is about is not on the page that the browser goes back to.
    const closed = new AbortController();
    addEventListener("popstate", close, closed);
    if (isHeld) addEventListener("beforeunload", (event) => holds() && event.preventDefault(), closed);
    dialog.addEventListener("close", () => {
      // Browsers let no page refuse a second Escape.
      if (holds()) return dialog.showModal();
      closed.abort();
      dialog.remove();
      resolve(result);
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}

/** @param {unknown} error of a change @returns {string} why it may have been made all the same; "" if it was refused */
export function doubtAbout(error) {
  if (!(error instanceof ApiError)) return "";
  return error.status >= 500 ? error.message : error.code === "unreachable" ? "No reply came." : "";
}

/**
 * Like `ask`, for a request whose reply has a secret that is shown only once. Nothing but "Done" takes it off the screen.
 *
 * @template T
 * @param {object} options
 * @param {string} options.title @param {(HTMLElement | string)[]} options.content @param {string} options.submit
 * @param {boolean} [options.isDanger] @param {() => boolean} [options.hasChanges] @param {() => Promise<T>} options.read
 * @param {string} [options.lost] what may have happened if the reply is lost, and what to do about it
 * @param {(made: T) => {title: string, content: (HTMLElement | string)[]}} options.show returns the dialog that has the secret
 * @returns {Promise<T | null>} after "Done"
 */
export async function askForSecret({ read, lost = "It may have been done all the same.", show, ...dialog }) {
  const explain = (/** @type {any} */ error) => Promise.reject(doubtAbout(error) ? new ApiError(`${doubtAbout(error)} ${lost}`, error.status, error.code) : error);
  /** @type {T | null} */
  let made = null;
  // The session may end meanwhile. A refused request would then load the login, and take the secret off the screen.
  await withoutLogin(async () => {
    made = await ask({ ...dialog, isHeld: true, read: () => Promise.resolve(read()).catch(explain) });
    if (made) await ask({ ...show(made), submit: "Done", isResult: true, isHeld: true, read: () => true });
  });
  return made;
}

/**
 * Ask for one line of text. Resolves to null when the dialog is closed.
 *
 * @param {{title: string, label: string, submit: string, value?: string, hint?: string, read: (text: string) => any}} options
 * @returns {Promise<any>}
 */
export function askText({ title, label, submit, value = "", hint = "", read }) {
  const field = editable(value, { required: true, autofocus: true });
  const content = [h("label", { class: "field" }, h("span", {}, label), field.input, hint && h("span", { class: "soft" }, hint))];
  return ask({ title, content, submit, read: () => read(field.read()) });
}

/**
 * Confirm something that cannot be undone, by typing a name.
 *
 * @param {{title: string, text: string, name: string, submit: string, act: () => Promise<any>}} options
 * @returns {Promise<true | null>}
 */
export function confirmByTyping({ title, text, name, submit, act }) {
  const field = h("input", { autocomplete: "off", spellcheck: "false", autofocus: true });
  const label = h("label", { class: "field" }, h("span", {}, "Type ", h("strong", {}, name), " to confirm"), field);
  const read = async () => {
    if (escaped(field.value) !== escaped(name)) throw new ApiError(`That is not ${name}.`, 0, "not_confirmed");
    await act();
    return /** @type {true} */ (true);
  };
  return ask({ title, content: [h("p", {}, text), label], submit, isDanger: true, read });
}

/** @param {string} text @param {string} [label] of the button @returns {HTMLElement} a command or value to copy */
export function command(text, label = "Copy the command") {
  const code = h("code", {}, multiline(text));
  const copy = async () => {
    if (navigator.clipboard) {
      await navigator.clipboard.writeText(text);
    } else {
      // Browsers withhold the clipboard from pages on plain HTTP.
      getSelection()?.selectAllChildren(code);
      if (!document.execCommand("copy")) return;
    }
    note("Copied", { lasts_ms: 1500 });
  };
  const button = h("button", { type: "button", class: "plain square", onclick: copy, "aria-label": label, title: "Copy" }, icon("copy"));
  return h("div", { class: "command" }, code, button);
}
