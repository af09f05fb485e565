/**
 * Markdown as elements: headings, lists, quotes, code, links, emphasis. What is not one of these stays text; HTML in a
 * file is shown as it is written, and pictures of other hosts are not loaded.
 */

import { h, verbatim } from "../element.js";

const INLINE = /(`+)(.+?)\1|\*\*(.+?)\*\*|__(.+?)__|\*([^*\s][^*]*)\*|!?\[([^\]]*)\]\((https?:\/\/[^\s)]+)\)/;

const INDENTED = /^( {4}|\t)/;

/** @param {string} text @returns {HTMLElement} */
export function showMarkdown(text) {
  const lines = text.replaceAll("\r\n", "\n").split("\n");
  const article = h("article", { class: "markdown", tabindex: "0" });
  while (lines.length) article.append(block(lines));
  return article;
}

/** Take one block from the lines. @param {string[]} lines @returns {Node} */
function block(lines) {
  const line = /** @type {string} */ (lines.shift());
  const heading = /^(#{1,6})\s+(.*?)\s*#*$/.exec(line);
  if (heading) return h(heading[1].length < 3 ? "h3" : "h4", {}, inline(heading[2]));
  if (/^\s*(```|~~~)/.test(line)) {
    const end = lines.findIndex((one) => /^\s*(```|~~~)\s*$/.test(one));
    const code = lines.splice(0, end < 0 ? lines.length : end + 1);
    return h("pre", {}, verbatim((end < 0 ? code : code.slice(0, -1)).join("\n")));
  }
  if (INDENTED.test(line)) {
    // Blank lines belong to the code when more of it follows.
    const end = lines.findIndex((one) => one.trim() && !INDENTED.test(one));
    const code = [line, ...lines.splice(0, end < 0 ? lines.length : end)];
    return h("pre", {}, verbatim(code.map((one) => one.replace(INDENTED, "")).join("\n").trimEnd()));
  }
  if (/^\s*([-*_])(\s*\1){2,}\s*$/.test(line)) return h("hr");
  for (const [pattern, tag] of /** @type {[RegExp, "ul" | "ol"][]} */ ([[/^\s*[-*+]\s+/, "ul"], [/^\s*\d+[.)]\s+/, "ol"]])) {
    if (pattern.test(line)) {
      return h(tag, {}, [line, ...taken(lines, pattern)].map((one) => h("li", {}, inline(one.replace(pattern, "")))));
    }
  }
  if (/^\s*>/.test(line)) {
    const quoted = [line, ...taken(lines, /^\s*>/)].map((one) => one.replace(/^\s*>\s?/, ""));
    return h("blockquote", {}, inline(quoted.join(" ")));
  }
  if (!line.trim()) return verbatim("");
  return h("p", {}, inline([line, ...taken(lines, /^(?!\s*([-*+]\s|\d+[.)]\s|>|```|~~~|#{1,6}\s)).*\S/)].join(" ")));
}

/** Take the lines that match, up to the first that does not. @param {string[]} lines @param {RegExp} pattern */
function taken(lines, pattern) {
  const end = lines.findIndex((one) => !pattern.test(one));
  return lines.splice(0, end < 0 ? lines.length : end);
}

/** @param {string} text @returns {Node[]} */
function inline(text) {
  const found = INLINE.exec(text);
  if (!found) return [verbatim(text)];
  const [whole, , code, strong, strong2, emphasis, label, address] = found;
  const before = verbatim(text.slice(0, found.index));
  const after = inline(text.slice(found.index + whole.length));
  let element;
  if (code !== undefined) element = h("code", {}, verbatim(code.trim()));
  else if (strong ?? strong2) element = h("strong", {}, inline(strong ?? strong2));
  else if (emphasis) element = h("em", {}, inline(emphasis));
  else element = h("a", { href: address, target: "_blank", rel: "noopener noreferrer" }, inline(label || address));
  return [before, element, ...after];
}
