// The node has no rate for a republish, so it is measured from the counter of its rule's rows.

/** The node's own rates are over five seconds. */
const PERIOD = 5000;

/** @returns {(rules: Listing<Rule>) => (rule: Rule) => number | null} takes each answer, and gives rows per second */
export function rowRateMeter() {
  /** @type {{ time: number, nodes: string, rows: Map<string, number> }[]} */
  let samples = [];
  return ({ data, meta }) => {
    const time = performance.now();
    const nodes = String(meta.missing_nodes ?? "");
    // Sums over different nodes cannot be compared, and a hidden tab has taken no samples.
    samples = samples.filter((sample) => sample.nodes === nodes && time - sample.time < 4 * PERIOD);
    while (samples.length > 1 && time - samples[1].time >= PERIOD) samples.shift();
    const [first] = samples;
    samples.push({ time, nodes, rows: new Map(data.map(({ id, metrics }) => [id, metrics.rows])) });
    return ({ id, metrics }) => {
      // An edit or a restart resets the counter.
      const added = metrics.rows - (first?.rows.get(id) ?? NaN);
      return added >= 0 ? (added * 1000) / (time - first.time) : metrics.rows === 0 ? 0 : null;
    };
  };
}
