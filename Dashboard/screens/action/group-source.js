// Listing the groups reads every dead letter from disk, so it is done only when the cheap count disagrees with them.

import { get } from "../../core/api.js";
import { status } from "../../core/status.js";

/** Letters may be replaced while their count stays the same. */
const MAX_AGE = 60000;
/** The pause after a scan, as a multiple of its duration. */
const PAUSE_FACTOR = 10;

/**
 * @param {string | undefined} sink
 * @param {AbortSignal} signal
 * @returns {Promise<number>} NaN if it is not known
 */
async function countOf(sink, signal) {
  if (!sink) return status.overview?.dead_letters ?? NaN;
  if (!sink.startsWith("rule:")) return (await get(`sinks/${encodeURIComponent(sink)}`, {}, signal)).dead_letters;
  return (await get(`rules/${encodeURIComponent(sink.slice("rule:".length))}`, {}, signal)).health.dead_letters ?? 0;
}

/** @param {string} [sink] all sinks without it */
export function groupSource(sink) {
  /** @type {Promise<Listing<DeadLetterGroup>> | null} */
  let listing = null;
  const last = { listed: NaN, counted: NaN, endedAt: 0, pause: 0, repeats: 0 };

  /** @param {number} count */
  function isDue(count) {
    const age = Date.now() - last.endedAt;
    if (age < last.pause) return false;
    if (age >= MAX_AGE) return true;
    return count !== last.listed && (count !== last.counted || age >= 1000 * 2 ** last.repeats);
  }

  /** @param {number} count */
  async function scan(count) {
    const startedAt = Date.now();
    Object.assign(last, {
      listed: NaN,
      counted: count,
      repeats: Object.is(count, last.counted) ? last.repeats + 1 : 0,
    });
    try {
      /** @type {Listing<DeadLetterGroup>} */
      const found = await get("dead_letters", { group: "cause", sink });
      last.listed = found.data.reduce((sum, group) => sum + group.count, 0);
      return found;
    } finally {
      Object.assign(last, { endedAt: Date.now(), pause: PAUSE_FACTOR * (Date.now() - startedAt) });
    }
  }

  return {
    /** After a change of the user's own. */
    expire() {
      listing = null;
    },
    /**
     * @param {AbortSignal} signal
     * @returns {Promise<{ data: DeadLetterGroup[], meta: { missing_nodes?: string[] } }>}
     */
    async load(signal) {
      const count = await countOf(sink, signal);
      if (count === 0) return { data: [], meta: { missing_nodes: status.overview?.missing_nodes } };
      if (!listing || isDue(count)) listing = scan(count);
      return listing;
    },
  };
}
