/** Work that this page drives ends with the page, so closing it or logging out asks first. */

import { h } from "./element.js";
import { ask } from "./notes.js";

/** Each names what is under way. @type {(() => string[])[]} */
const sources = [];
let isAgreed = false;

const underWay = () => (isAgreed ? [] : sources.flatMap((source) => source()));

addEventListener("beforeunload", (event) => underWay().length > 0 && event.preventDefault());

/** @param {() => string[]} source */
export function askBeforeLeaving(source) {
  sources.push(source);
}

/** The browser would ask only when the page reloads, and by then the session has ended. @returns {Promise<boolean>} */
export async function mayLogOut() {
  const content = underWay().map((text) => h("p", {}, `${text} is still under way. Logging out stops it.`));
  isAgreed = !content.length || Boolean(await ask({ title: "Log out now?", content, submit: "Log out", isDanger: true, read: () => true }));
  return isAgreed;
}
