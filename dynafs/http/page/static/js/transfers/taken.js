/** Uploads that were refused because they may replace files that nobody was asked about: one question for all of them. */

import { h } from "../element.js";
import { counted } from "../format.js";
import { ask } from "../notes.js";

const NAMES_SHOWN = 3;

/** Ask once nothing is on its way any more. @param {Transfers} transfers */
export function askForTaken(transfers) {
  transfers.onchange(async () => {
    const taken = transfers.active.length ? [] : transfers.all.filter((one) => one.isTaken);
    if (!taken.length) return;
    for (const one of taken) one.isTaken = false;
    const names = taken.slice(0, NAMES_SHOWN).map((one) => one.file.name);
    const rest = taken.length - names.length;
    const list = `${names.join(", ")}${rest ? ` and ${counted(rest, "other")}` : ""}`;
    const text = `${list}: there may be objects with these names that were stored meanwhile, or that your key cannot see. What you replace is gone, unless the bucket keeps it as a version or in its trash.`;
    const title = `Replace ${counted(taken.length, "object")}?`;
    const isWanted = await ask({ title, content: [h("p", {}, text)], submit: "Replace", isDanger: true, read: () => true });
    for (const one of taken) {
      one.isNew = !isWanted;
      one.isForced = Boolean(isWanted);
      if (isWanted) transfers.retry(one);
      else transfers.cancel(one);
    }
  });
}
