// Replays dead letters in batches, so that there is progress to show and a point at which to cancel.

import { post } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { parseTimestamp } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { confirm } from "../../components/dialog.js";
import { field, input } from "../../components/form.js";
import { withProgress } from "../../components/progress.js";
import { messageOf, missingNodes, notice } from "../../components/states.js";

/** @typedef {Listing<{ replayed: number, reasons: Record<string, number> }>} Replayed one entry per node */

const BATCH_SIZE = 500;

/**
 * The letters of these groups. A row that fails again is newer than `until`, so it is not taken twice.
 * @param {DeadLetterGroup[]} groups
 */
export function selection(groups) {
  const [{ sink, cause }] = groups;
  return {
    sink: groups.every((group) => group.sink === sink) ? sink : undefined,
    exact_cause: groups.length === 1 ? cause : undefined,
    until: new Date(Math.max(...groups.map((group) => group.last_at)) + 1).toISOString(),
  };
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
 * @param {Query} filter
 * @param {number} total
 */
function replay(filter, total) {
  return withProgress(t("Replay dead letters"), total, async (report, signal) => {
    let done = 0;
    /** @type {Replayed} */
    let result;
    do {
      result = await post("dead_letters/replay", { ...filter, limit: BATCH_SIZE });
      report((done += count(result)));
    } while (count(result) > 0 && !signal.aborted);
    return [
      notice(done ? "good" : "warning", t("Queued {n} row again.|Queued {n} rows again.", { n: done })),
      reasons(result).map((reason) => notice("warning", t("Some stay dead letters: {reason}", { reason }))),
      missingNodes(result.meta.missing_nodes),
    ];
  });
}

/**
 * @param {DeadLetterGroup[]} groups
 * @param {() => void} refresh
 */
export function confirmReplay(groups, refresh) {
  const since = input({ type: "datetime-local" });
  const summary = h("p", { role: "status" });
  let total = 0;
  const filter = () => ({
    ...selection(groups),
    since: since.value ? new Date(parseTimestamp(since.value)).toISOString() : undefined,
  });
  const announce = (/** @type {number} */ n) => {
    total = n;
    summary.textContent = t(
      "{n} row goes to its original sink again, with the same webhook-id.|{n} rows go to their original sink again, with the same webhook-id.",
      { n },
    );
  };
  announce(groups.reduce((sum, group) => sum + group.count, 0));
  since.onchange = () =>
    post("dead_letters/replay", { ...filter(), dry_run: true }).then(
      (result) => announce(count(result)),
      (error) => summary.replaceChildren(messageOf(error)),
    );
  confirm({
    title: t("Replay dead letters"),
    verb: t("Replay"),
    content: [summary, field(t("Only those since"), since, t("Leave it empty to replay all."))],
    action: () => void replay(filter(), total).then(refresh),
  });
}
