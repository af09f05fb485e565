/** The frame around every view: where one can go, as whom one is here, and whether the node replies. */

import { onReachable, rooted } from "./api.js";
import { watchVerdict } from "./cluster/health.js";
import { fill, h } from "./element.js";
import { icon } from "./icons.js";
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

/** How often a node that does not reply is asked again. */
const RETRY_MS = 2000;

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
  watchNode(banners, onback);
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

/** @param {HTMLElement} banners @param {() => void} onback called when a node that did not reply is back */
function watchNode(banners, onback) {
  const text = "This node does not reply. What is on the page may be old; it goes on when the node is back.";
  const banner = h("div", { class: "banner", role: "alert" }, icon("warning"), text);
  const look = async () => {
    const isBack = await fetch(rooted("/healthz")).then((response) => response.ok, () => false);
    if (!isBack) {
      setTimeout(look, RETRY_MS);
      return;
    }
    banner.remove();
    onback();
  };
  onReachable((isReachable) => {
    if (isReachable || banner.isConnected) return;
    banners.append(banner);
    setTimeout(look, RETRY_MS);
  });
}
