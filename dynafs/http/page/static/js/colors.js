/** The colours of nodes and zones, which stay when others come and go. */

const COLORS = 6;

/** @param {"nodes" | "zones"} kind @param {string[]} names all that are shown */
export function colorsOf(kind, names) {
  const key = `dynafs-colors-${kind}`;
  /** @type {[string, number][]} */
  const known = JSON.parse(localStorage.getItem(key) ?? "[]");
  const colors = new Map(known.filter(([name]) => names.includes(name)));
  for (const name of names) {
    if (colors.has(name)) continue;
    // The name chooses first, so that other browsers mostly agree.
    let color = [...name].reduce((sum, one) => sum + one.charCodeAt(0), 0) % COLORS;
    const taken = new Set(colors.values());
    while (taken.has(color) && taken.size < COLORS) color = (color + 1) % COLORS;
    colors.set(name, color);
  }
  localStorage.setItem(key, JSON.stringify([...colors]));
  return (/** @type {string} */ name) => `series-${colors.get(name)}`;
}
