/** The console: what is shown is decided by the address alone. */

import { mayOperate } from "./access/allowed.js";
import { homeAddress } from "./access/home.js";
import { showActivity } from "./activity/overview.js";
import { showTargets } from "./activity/targets.js";
import { showTrace } from "./activity/trace.js";
import { rooted } from "./api.js";
import { showChange } from "./cluster/change.js";
import { showMachine } from "./cluster/machine.js";
import { showNode } from "./cluster/node.js";
import { showCluster } from "./cluster/overview.js";
import { fill, h, setTitle } from "./element.js";
import { showBucketSettings } from "./files/bucket_settings.js";
import { showBuckets } from "./files/buckets.js";
import { showFolder } from "./files/folder.js";
import { listenForHelp } from "./help.js";
import { icon } from "./icons.js";
import { showKeys } from "./keys/overview.js";
import { openJournal } from "./operations/journal.js";
import { showProviders } from "./providers/overview.js";
import { currentRoute, startRouting } from "./router.js";
import { account, mayUse, openSession } from "./session.js";
import { makeShell } from "./shell.js";
import { showCredentials } from "./teams/credentials.js";
import { showGroups } from "./teams/groups.js";
import { showPolicies } from "./teams/policies.js";
import { Transfers } from "./transfers/queue.js";
import { askForTaken } from "./transfers/taken.js";
import { showTransfers, showTray } from "./transfers/tray.js";

/** @typedef {{view: HTMLElement, route: import("./router.js").Route, transfers: Transfers, session: Session, signal: AbortSignal}} Context */

const KEY_VIEWS = new Map([["groups", showGroups], ["policies", showPolicies], ["credentials", showCredentials], ["sign-on", showProviders]]);
/** @type {Record<string, (context: Context) => void | Promise<void>>} */
const VIEWS = {
  files: (context) => (context.route.parts[0] ? showFolder(context) : showBuckets(context)),
  buckets: (context) => (context.route.parts[0] ? showBucketSettings(context) : showBuckets(context)),
  transfers: showTransfers,
  cluster: (context) => (context.route.parts[0] === "change" && mayOperate() ? showChange(context) : showCluster(context)),
  machines: showMachine,
  nodes: showNode,
  activity: (context) => (["requests", "top"].includes(context.route.parts[0]) ? showTrace(context) : showActivity(context)),
  keys: (context) => (KEY_VIEWS.get(context.route.parts[0]) ?? showKeys)(context),
  credentials: showCredentials,
  targets: showTargets,
};
/** Views that belong to a place under another name. @type {Record<string, string>} */
const PLACES = { buckets: "files", machines: "cluster", nodes: "cluster" };

const transfers = new Transfers();
let leaving = new AbortController();

function render() {
  leaving.abort();
  leaving = new AbortController();
  const route = currentRoute();
  shell.mark(PLACES[route.place] ?? route.place);
  const view = VIEWS[route.place] ?? showUnknown;
  void view({ view: shell.view, route, transfers, session, signal: leaving.signal });
}

/** @param {Context} context */
function showUnknown({ view }) {
  setTitle("Not found");
  const home = h("a", { href: "/ui/files/", class: "button primary" }, "Go to objects");
  const text = "Perhaps the address is cut off or has a typing error. Stored objects have addresses like this one:";
  const example = h("code", {}, rooted("/v1/files/BUCKET/PATH"));
  fill(view, h("div", { class: "empty" }, icon("search"), h("h2", {}, "There is nothing at ", h("code", {}, location.pathname)), h("p", {}, text), example, home));
}

const session = await openSession();
const start = currentRoute();
if (start.place === "files" && !start.parts[0]) {
  // After a failure, the list of buckets says what is wrong.
  const home = await homeAddress().catch(() => "");
  if (home) history.replaceState(null, "", rooted(home));
}
const shell = makeShell((place) => mayUse(session, place), render);
shell.setAccount(...account(session));
showTray(shell, transfers);
openJournal(session.id, () => transfers.active.map(({ bucket, path }) => `${bucket}/${path}`));
askForTaken(transfers);
listenForHelp();
startRouting(render);
