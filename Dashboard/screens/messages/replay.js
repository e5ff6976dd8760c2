// Replays archived messages: counts them, asks, then shows the job's progress.

import { get, post, request } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { sleep } from "../../core/tasks.js";
import { confirm } from "../../components/dialog.js";
import { field, input, select } from "../../components/form.js";
import { withProgress } from "../../components/progress.js";
import { notice } from "../../components/states.js";

/**
 * Runs a job to its end. Aborting the signal cancels it.
 * @param {Record<string, unknown>} replay
 * @param {(done: number) => void} report
 * @param {AbortSignal} signal
 */
async function runJob(replay, report, signal) {
  /** @type {Job} */
  let job = await post("archive/replay", replay);
  const path = `jobs/${encodeURIComponent(job.id)}`;
  while (job.state === "running") {
    if (signal.aborted) await request("DELETE", path);
    await sleep(250, new AbortController().signal);
    job = await get(path);
    report(job.replayed);
  }
  if (job.state === "failed") throw new Error(job.error);
  return job;
}

/** @param {number} count */
function redactionWarning(count) {
  return count > 0 && notice("warning", t("Parts of {n} of them were removed when they were archived.", { n: count }));
}

/**
 * @param {Record<string, unknown>} replay
 * @param {Job} dryRun
 */
function confirmCount(replay, { replayed: total, redacted: counted = 0 }) {
  const run = () =>
    withProgress(t("Replay messages"), total, async (report, signal) => {
      const { replayed, skipped, dropped = 0, redacted = 0 } = await runJob({ ...replay, limit: total }, report, signal);
      return [
        notice("good", t("Replayed {n} message.|Replayed {n} messages.", { n: replayed })),
        skipped > 0 && notice("warning", t("{n} skipped", { n: skipped })),
        dropped > 0 && notice("warning", t("Subscribers with full queues dropped {n} of them.", { n: dropped })),
        redactionWarning(redacted),
      ];
    });
  confirm({
    title: t("Replay messages"),
    verb: t("Replay"),
    action: () => void run(),
    content: [
      h("p", {}, t("{n} message will be replayed.|{n} messages will be replayed.", { n: total })),
      redactionWarning(counted),
      "to_topic" in replay &&
        notice("warning", t("Every subscriber receives them, including those that already have them.")),
    ],
  });
}

/** @type {Record<string, number>} */
const SECONDS = { s: 1, m: 60, h: 3600, d: 86400 };

/**
 * With absolute times, so that the job takes the messages that were counted.
 * @param {Record<string, unknown>} query
 */
function pinned(query) {
  const now = Date.now();
  const absolute = (/** @type {unknown} */ time) => {
    const [, amount, unit] = /^(\d+)([smhd])$/.exec(String(time)) ?? [];
    return unit ? new Date(now - Number(amount) * SECONDS[unit] * 1000).toISOString() : time;
  };
  return query.id ? query : { ...query, since: absolute(query.since), until: absolute(query.until ?? "0s") };
}

/** @param {Record<string, unknown> & { events?: unknown[] }} filter */
export function confirmArchiveReplay({ events = [], ...filter }) {
  if (events.some((event) => event !== "message.publish")) {
    throw new Error(t("Only published messages can be replayed. Change the event filter first."));
  }
  const query = pinned(filter);
  const target = input({ class: "mono", value: "${topic}", required: true });
  const kind = select(
    { to_topic: t("A topic"), to_action: t("A webhook or action"), to_rule: t("A rule") },
    "to_topic",
    { onchange: () => (target.value = kind.value === "to_topic" ? "${topic}" : "") },
  );
  const rate = input({ type: "number", min: 1, value: 1000, required: true });
  const dialog = confirm({
    title: t("Replay messages"),
    verb: t("Count messages"),
    content: [
      field(t("Replay to"), kind),
      field(t("Topic or name"), target, t("{template} is the original topic.", { template: "${topic}" })),
      field(t("Messages per second"), rate),
    ],
    async action() {
      const replay = { query, [kind.value]: target.value.trim() };
      const dryRun = await runJob({ ...replay, dry_run: true }, () => {}, dialog.signal);
      if (dialog.signal.aborted) return;
      if (!dryRun.replayed) throw new Error(t("No archived message matches"));
      confirmCount({ ...replay, rate: Number(rate.value) }, dryRun);
    },
  });
}
