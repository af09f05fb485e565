/**
 * Text from users, made safe to look at. `element.js` applies this to every string that it shows.
 *
 * Invisible characters are escaped as the command escapes them: a direction override would show "rtl<U+202E>gnp.exe" as
 * "rtlexe.png". Text in a right-to-left script is isolated, so that it cannot reorder the folders and numbers beside it.
 */

/** Control, format, surrogate and separator characters, but not the two joiners of scripts and emoji, nor the tags within a flag. */
const HIDDEN = /(\u{1F3F4}\u{E0067}\u{E0062}[\u{E0061}-\u{E007A}]{3}\u{E007F})|(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;
/** @type {Record<string, string>} */
const SHORT = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** The blocks of Unicode that are written from right to left. */
const RTL = String.raw`\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}`;
/** What may stand between the words of one phrase. A slash ends it. */
const BETWEEN = String.raw` \d\p{M}\p{Extended_Pictographic}\u200c\u200d_.,'"!?&+\-`;
const PHRASE = new RegExp(String.raw`([${RTL}](?:[${BETWEEN}]*(?:[${RTL}]|\([${RTL}${BETWEEN}]*\)))*\p{M}*)`, "u");

/** @param {string} text @returns {string} with invisible characters as \n, \x1b or \u202e */
export function escaped(text) {
  return text.replace(HIDDEN, (found, flag) => flag ?? escapeOf(found));
}

/** @param {string} character @returns {string} */
function escapeOf(character) {
  const code = character.codePointAt(0) ?? 0;
  const [letter, digits] = code < 0x100 ? ["x", 2] : code < 0x10000 ? ["u", 4] : ["U", 8];
  return SHORT[character] ?? `\\${letter}${code.toString(16).padStart(digits, "0")}`;
}

/**
 * Undo `escaped` after someone has edited its result. Only the original's own invisible characters come back, so that
 * other backslashes stay what they are.
 *
 * @param {string} edited @param {string} original @returns {string}
 */
export function unescaped(edited, original) {
  if (edited === escaped(original)) return original;
  return (original.match(HIDDEN) ?? []).reduce((text, one) => text.replaceAll(escaped(one), one), edited);
}

/** @param {string} text @returns {string[]} the escaped text in parts; those at odd places run from right to left */
export function phrases(text) {
  return escaped(text).split(PHRASE);
}

/** For places that take no elements, such as a tooltip. @param {string} text @returns {string} */
export function isolated(text) {
  return phrases(text).map((part, i) => (i % 2 ? `\u2067${part}\u2069` : part)).join("");
}
