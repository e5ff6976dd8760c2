// How many of the searched rows there are over time. A bar narrows the search to its period.

import { post } from "../../core/api.js";
import { h, patch } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { preference } from "../../core/preferences.js";
import { status } from "../../core/status.js";
import { latestOnly } from "../../core/tasks.js";
import { barChart } from "../../components/chart.js";
import { notice } from "../../components/states.js";

const MAX_BARS = 90;
/** In seconds. */
const STEPS = [1, 5, 10, 30, 60, 300, 900, 1800, 3600, 3 * 3600, 6 * 3600, 86400, 7 * 86400, 30 * 86400, 366 * 86400];
/** @type {Record<string, number>} */
const UNITS = { m: 60000, h: 3600000, d: 86400000 };

/**
 * Milliseconds from `since` to `until`. Without a start, that of a month.
 * @param {{ since?: string, until?: string }} filter
 */
function span({ since = "30d", until }) {
  const [, amount, unit] = /^(\d+)([mhd])$/.exec(since) ?? [];
  return unit ? Number(amount) * UNITS[unit] : (until ? Date.parse(until) : Date.now()) - Date.parse(since);
}

/** The zone in which the page shows times. */
function timezone() {
  const minutes = preference("utc") ? 0 : -new Date().getTimezoneOffset();
  const parts = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60];
  return (minutes < 0 ? "-" : "+") + parts.map((part) => String(part).padStart(2, "0")).join(":");
}

/**
 * @param {AbortSignal} pageSignal
 * @param {(since: number, until: number) => void} select
 */
export function histogram(pageSignal, select) {
  const element = h("div", { class: "histogram" });
  const nextRun = latestOnly(pageSignal);

  /** @param {{ since?: string, until?: string } | null} filter null hides it */
  async function show(filter) {
    const signal = nextRun();
    patch(element);
    if (!filter) return;
    const step = (STEPS.find((seconds) => span(filter) / 1000 / seconds <= MAX_BARS) ?? STEPS[0]) * 1000;
    // By event, because it would otherwise count only published messages.
    const body = { ...filter, by: "event", every: `${step}ms`, timezone: timezone(), timeout: "5s" };
    try {
      /** @type {ArchiveStats} */
      const { data, meta } = await post("archive/stats", body, signal);
      if (!data.length) return;
      /** @type {Map<number, number>} */
      const counts = new Map();
      for (const { timestamp: time, messages } of data) counts.set(time, (counts.get(time) ?? 0) + messages);
      const bars = [...counts].map(([time, count]) => ({ time, count }));
      const period = { since: meta.since ?? bars[0].time, until: meta.until ?? Date.now(), step };
      const isIncomplete = meta.missing_nodes.length + meta.damage.length > 0;
      patch(
        element,
        barChart(t("Rows over time"), bars, period, select),
        isIncomplete && notice("warning", t("Not all rows could be counted for the chart.")),
        (status.overview?.archives.length ?? 0) > 1 &&
          h("p", { class: "muted" }, t("The chart counts an event once for each archive that records it.")),
      );
    } catch {
      // The search reports a filter that is wrong.
      if (!signal.aborted) patch(element, h("p", { class: "muted" }, t("The chart could not be loaded.")));
    }
  }

  return { element, show };
}
