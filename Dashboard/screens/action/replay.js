// Replays dead letters in batches, so that there is progress to show and a point at which to cancel.

import { get, post } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { parseTimestamp } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { confirm } from "../../components/dialog.js";
import { field, input } from "../../components/form.js";
import { withProgress } from "../../components/progress.js";
import { messageOf, notice } from "../../components/states.js";

/** @typedef {Listing<{ replayed: number, reasons: Record<string, number> }>} Replayed one entry per node */

const BATCH_SIZE = 500;

/**
 * One filter per node and group, for the letters that were listed. A row that fails again is newer than `until`, so it
 * is not taken twice.
 * @param {DeadLetterGroup[]} groups
 * @returns {Query[]}
 */
export function selection(groups) {
  return groups
    .flatMap((group) => group.parts ?? [group])
    .map(({ node, sink, cause, last_at: at }) => ({
      node,
      sink,
      exact_cause: cause,
      until: new Date(at).toISOString(),
    }));
}

/**
 * A filter whose request fails does not keep the others from being tried.
 * @param {Query[]} filters
 * @param {(filter: Query) => Promise<void>} work
 * @returns {Promise<string[]>} the failures
 */
export async function forEachFilter(filters, work) {
  const failures = new Set();
  for (const filter of filters)
    await work(filter).catch((error) => failures.add(`${filter.node}: ${messageOf(error)}`));
  return [...failures];
}

/** @param {Replayed} result */
function count({ data }) {
  return data.reduce((sum, node) => sum + node.replayed, 0);
}

/** @param {Replayed} result */
function reasons({ data }) {
  return [...new Set(data.flatMap((node) => Object.keys(node.reasons)))];
}

/** @param {DeadLetter} letter */
export async function replayOne({ node, number }) {
  /** @type {Replayed} */
  const result = await post("dead_letters/replay", { node, id: String(number) });
  if (!count(result)) throw new Error(reasons(result).join("\n"));
}

/**
 * @param {Query[]} filters
 * @param {number} total
 */
function replay(filters, total) {
  return withProgress(t("Replay dead letters"), total, async (report, signal) => {
    let done = 0;
    const left = new Set();
    const failures = await forEachFilter(filters, async (filter) => {
      while (!signal.aborted) {
        /** @type {Replayed} */
        const result = await post("dead_letters/replay", { ...filter, limit: BATCH_SIZE });
        report((done += count(result)));
        if (!count(result)) return reasons(result).forEach((reason) => left.add(reason));
      }
    });
    return [
      notice(done ? "good" : "warning", t("Queued {n} row again.|Queued {n} rows again.", { n: done })),
      [...left].map((reason) => notice("warning", t("Some stay dead letters: {reason}", { reason }))),
      failures.map((failure) => notice("warning", failure)),
    ];
  });
}

/**
 * Where the groups' actions send at present.
 * @param {DeadLetterGroup[]} groups
 */
async function destinations(groups) {
  /** @type {Listing<Sink>} */
  const { data } = await get("sinks", { limit: 10000 });
  const names = new Map(groups.map(({ sink, sink_name: name }) => [sink, name]));
  const line = (/** @type {[string, string]} */ [id, name]) => {
    if (id.startsWith("rule:"))
      return h("li", {}, h("strong", {}, name), " ", t("The rule evaluates these messages again."));
    const sink = data.find((other) => other.id === id);
    return h(
      "li",
      {},
      h("strong", {}, name),
      " ",
      sink ? h("span", { class: "mono" }, sink.url) : t("It was removed. Define it again first."),
    );
  };
  return h("ul", { class: "wrap" }, [...names].map(line));
}

/**
 * @param {DeadLetterGroup[]} groups
 * @param {() => void} refresh
 */
export async function confirmReplay(groups, refresh) {
  const receivers = await destinations(groups);
  const since = input({ type: "datetime-local" });
  const summary = h("p", { role: "status" });
  let total = 0;
  const filters = () =>
    selection(groups).map((filter) => ({
      ...filter,
      since: since.value ? new Date(parseTimestamp(since.value)).toISOString() : undefined,
    }));
  const announce = (/** @type {number} */ n) => {
    total = n;
    summary.textContent = t(
      "{n} row is sent again, with the same webhook-id, to:|{n} rows are sent again, with the same webhook-id, to:",
      { n },
    );
  };
  announce(groups.reduce((sum, group) => sum + group.count, 0));
  since.onchange = async () => {
    const asked = since.value;
    let found = 0;
    const failures = await forEachFilter(filters(), async (filter) => {
      if (since.value === asked) found += count(await post("dead_letters/replay", { ...filter, dry_run: true }));
    });
    if (since.value !== asked) return;
    if (failures.length) summary.replaceChildren(failures.join(" "));
    else announce(found);
  };
  confirm({
    title: t("Replay dead letters"),
    verb: t("Replay"),
    content: [summary, receivers, field(t("Only those since"), since, t("Leave it empty to replay all."))],
    action: () => void replay(filters(), total).then(refresh),
  });
}
