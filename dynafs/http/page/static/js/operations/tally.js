/** The outcomes of work on many files: all are counted, the first of each kind are named. */

import { h } from "../element.js";
import { count, counted } from "../format.js";

const NAMED_MAX = 100;
/** Longer lists start folded. */
const UNFOLDED_MAX = 5;

export class Tally {
  constructor() {
    /** @type {Record<string, {count: number, named: [string, string][]}>} */
    this.outcomes = {};
    this.total = 0;
  }

  /** @param {string} outcome @param {string} path @param {string} [reason] */
  add(outcome, path, reason = "") {
    const one = (this.outcomes[outcome] ??= { count: 0, named: [] });
    if (one.count < NAMED_MAX) one.named.push([path, reason]);
    one.count += 1;
    this.total += 1;
  }

  /** @param {string} outcome */
  count(outcome) {
    return this.outcomes[outcome]?.count ?? 0;
  }

  /** @param {Record<string, string>} words {outcome: what follows "3 files"} */
  show(words) {
    const groups = Object.entries(words).filter(([outcome]) => this.count(outcome)).map(([outcome, text]) => {
      const { count: all, named } = this.outcomes[outcome];
      const rows = named.map(([path, reason]) => h("li", {}, h("bdi", {}, path), reason && `: ${reason}`));
      const rest = all > NAMED_MAX && h("li", {}, `and ${count(all - NAMED_MAX)} more`);
      return h("details", { open: all <= UNFOLDED_MAX }, h("summary", {}, h("strong", {}, counted(all, "object")), ` ${text}`), h("ul", { class: "soft" }, rows, rest));
    });
    return h("div", { class: "tally" }, groups);
  }
}
