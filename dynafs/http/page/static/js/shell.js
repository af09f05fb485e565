/** The frame around every view: where one can go, as whom one is here, and whether the page is stale. */

import { watchVerdict } from "./cluster/health.js";
import { fill, h, redraw } from "./element.js";
import { icon } from "./icons.js";
import { liveness, whyStale } from "./liveness.js";
import { shelf } from "./notes.js";

const PLACES = [
  ["files", "Objects", "/ui/files/"],
  ["transfers", "Transfers", "/ui/transfers"],
  ["cluster", "Cluster", "/ui/cluster"],
  ["activity", "Activity", "/ui/activity"],
  ["keys", "Keys", "/ui/keys"],
  ["credentials", "Credentials", "/ui/credentials"],
  ["targets", "Webhooks", "/ui/targets"],
];

/**
 * @typedef {object} Shell
 * @property {HTMLElement} view what a view fills
 * @property {HTMLElement} tray the transfers under way
 * @property {(place: string) => void} mark shows which place is current
 * @property {(place: string, count: number) => void} badge shows a number beside a place, none for 0
 * @property {(...content: (Node | string)[]) => void} setAccount
 */

/**
 * @param {(place: string) => boolean} isAllowed what a key may not do is not shown
 * @param {() => void} onback called when a node that did not reply is back
 * @returns {Shell}
 */
export function makeShell(isAllowed, onback) {
  const base = new URL("../icon.svg", import.meta.url).href;
  const links = new Map(
    PLACES.filter(([place]) => isAllowed(place)).map(([place, title, address]) => {
      const count = h("span", { class: "count", hidden: true });
      return [place, { count, link: h("a", { class: "place", href: address }, icon(place === "credentials" ? "keys" : place), h("span", {}, title), count) }];
    }),
  );
  const view = h("main", { tabindex: "-1" });
  const tray = h("aside", { class: "tray", "aria-label": "Transfers under way" });
  const account = h("div", { class: "account soft" });
  const brand = h("a", { class: "brand", href: "/ui/files/" }, h("img", { src: base, alt: "" }), "dynafs");
  const nav = h("nav", { "aria-label": "Console" }, brand, [...links.values()].map(({ link }) => link), account);
  const verdict = h("div", { role: "status", "aria-label": "Health of the cluster", hidden: true });
  const banners = h("div", { class: "banners" }, verdict);
  const frame = h("div", { class: "shell" }, banners, nav, view, tray, shelf);
  document.body.prepend(frame);
  warnWhileStale(banners);
  liveness.addEventListener("back", onback);
  const askVerdict = links.has("cluster") ? watchVerdict(verdict) : null;
  let current = "";
  return {
    view,
    tray,
    mark(place) {
      // Those places are where an operator changes it.
      if (current === "cluster" || current === "activity") askVerdict?.();
      current = place;
      for (const [name, { link }] of links) {
        if (name === place) link.setAttribute("aria-current", "page");
        else link.removeAttribute("aria-current");
      }
    },
    badge(place, number) {
      const count = links.get(place)?.count;
      if (!count) return;
      count.hidden = number === 0;
      fill(count, number);
    },
    setAccount: (...content) => fill(account, content),
  };
}

/** While this banner is there, the style sheets withdraw every all-clear. @param {HTMLElement} banners */
function warnWhileStale(banners) {
  const banner = h("div", { class: "banner stale", role: "alert" });
  liveness.addEventListener("stale", () => {
    const reason = whyStale();
    // A screen reader reads each change.
    redraw(banner, icon("warning"), h("span", {}, reason));
    if (!reason) banner.remove();
    else if (!banner.isConnected) banners.append(banner);
  });
}
