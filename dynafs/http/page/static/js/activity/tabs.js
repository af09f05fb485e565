/** The head of the Activity views. */

import { h } from "../element.js";

const TABS = { "": "Overview", "/requests": "Live requests", "/top": "Top" };

/** The two traces keep their filters. @param {keyof typeof TABS} current @param {boolean} mayTrace */
export function activityHead(current, mayTrace) {
  const links = Object.entries(TABS).map(([path, text]) => h("a", { href: `/ui/activity${path}${path && current && location.search}`, "aria-current": path === current && "page" }, text));
  return h("header", { class: "view-head" }, h("h1", {}, "Activity"), h("div", { class: "grow" }, mayTrace && h("nav", { class: "activity-tabs", "aria-label": "Views" }, links)));
}
