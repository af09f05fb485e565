/** The button that frees deleted data now. */

import { mayOperate } from "../access/allowed.js";
import { call } from "../api.js";
import { h } from "../element.js";
import { size } from "../format.js";
import { note, noteFailure } from "../notes.js";

/** @typedef {{node: string, state: string, freed_bytes: number, waiting_bytes: number, unconfirmed: Record<string, string>, error: string}} NodeReclaim */
/** @typedef {{nodes: NodeReclaim[], silent: Record<string, string>}} Reclaim */

const ROUTE = "/v1/space/reclaim";
const POLL_MS = 1000;
const RESULT_LASTS_MS = 15000;
let isRunning = false;

/** @param {AbortSignal} signal of the view; the nodes go on without it @param {() => Promise<unknown>} draw */
export function reclaimButton(signal, draw) {
  const reclaim = async () => {
    if (isRunning) return;
    isRunning = true;
    try {
      /** @type {Reclaim} */
      let found = await call("POST", ROUTE, { signal });
      await draw();
      while (found.nodes.some((one) => !["none", "done"].includes(one.state))) {
        await new Promise((resolve) => setTimeout(resolve, POLL_MS));
        found = await call("GET", ROUTE, { signal });
      }
      report(found);
    } finally {
      isRunning = false;
      if (!signal.aborted) await draw();
    }
  };
  return h("button", { hidden: !mayOperate(), onclick: () => reclaim().catch(noteFailure), disabled: isRunning }, isRunning ? "Reclaiming…" : "Reclaim now");
}

/** @param {Reclaim} found */
function report({ nodes, silent }) {
  const freed = nodes.reduce((sum, one) => sum + one.freed_bytes, 0);
  const waiting = nodes.reduce((sum, one) => sum + one.waiting_bytes, 0);
  const unconfirmed = Object.assign({}, silent, ...nodes.map((one) => one.unconfirmed));
  const problems = [
    ...Object.entries(unconfirmed).map(([node, why]) => `${node} has not confirmed: ${why}`),
    ...nodes.filter((one) => one.error).map((one) => `${one.node}: ${one.error}`),
  ];
  const text = [`Freed ${size(freed)}`, ...(waiting ? [`${size(waiting)} is still pending garbage collection`] : []), ...problems];
  note(text.join("; "), { lasts_ms: RESULT_LASTS_MS, isFailure: problems.length > 0 });
}
