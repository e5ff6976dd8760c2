// Replays archived messages: counts them, asks, then shows the job's progress.

import { get, post, request } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { sleep } from "../../core/tasks.js";
import { confirm } from "../../components/dialog.js";
import { button, field, input, select } from "../../components/form.js";
import { withProgress } from "../../components/progress.js";
import { messageOf, notice } from "../../components/states.js";

/**
 * The messages that count towards a job's limit.
 * @param {Job} job
 */
function handled({ replayed, skipped, unmatched = 0, filtered = 0, failures }) {
  return replayed + skipped + unmatched + filtered + (failures?.count ?? 0);
}

/**
 * Follows a job to its end. Aborting the signal cancels it.
 * @param {Job} job
 * @param {(done: number) => void} report
 * @param {AbortSignal} signal
 */
async function follow(job, report, signal) {
  const path = `jobs/${encodeURIComponent(job.id)}`;
  while (job.state === "running") {
    if (signal.aborted) await request("DELETE", path);
    await sleep(250, new AbortController().signal);
    job = await get(path);
    report(handled(job));
  }
  return job;
}

/** @param {Job} job */
function remarks({ notes, redacted = 0, unmatched, filtered, failures }) {
  const others = notes.filter((note) => !/^warning: \d+ messages? \w+ redacted/.test(note));
  return [
    failures && notice("bad", t("Messages that fail: {n}.", { n: failures.count })),
    !!unmatched && notice("neutral", t("Messages outside the rule's FROM: {n}.", { n: unmatched })),
    !!filtered && notice("neutral", t("Messages that the rule filters out: {n}.", { n: filtered })),
    redacted > 0 &&
      notice("warning", t("Parts of {n} of them were removed when they were archived.", { n: redacted })),
    others.length > 0 && notice("warning", h("ul", {}, ...others.map((note) => h("li", {}, note)))),
  ];
}

/**
 * Shows a job's progress, and then its result.
 * @param {() => Promise<Job>} start
 * @param {number | null} total
 */
function showJob(start, total) {
  return withProgress(t("Replay messages"), total, async (report, signal) => {
    const job = await follow(await start(), report, signal);
    const { replayed, skipped, dropped = 0, backfill } = job;
    return [
      notice(job.state === "done" && !job.failures ? "good" : "neutral", [
        t("Replayed {n} message.|Replayed {n} messages.", { n: replayed }),
        backfill && ` ${t("Sent {n} result.|Sent {n} results.", { n: backfill.results })}`,
      ]),
      job.error && notice("bad", job.error),
      job.resumable && notice("neutral", t("It has not finished. Open Replay again to resume it.")),
      skipped > 0 && notice("warning", t("{n} skipped", { n: skipped })),
      dropped > 0 && notice("warning", t("Subscribers with full queues dropped {n} of them.", { n: dropped })),
      remarks(job),
    ];
  });
}

/**
 * @param {Record<string, unknown>} replay
 * @param {Job} dryRun
 */
function confirmCount(replay, dryRun) {
  const { replayed, backfill } = dryRun;
  const total = backfill ? replayed : handled(dryRun);
  // A limit would end a stateful rule's period early.
  const start = () => post("archive/replay", backfill ? replay : { ...replay, limit: total });
  confirm({
    title: t("Replay messages"),
    verb: t("Replay"),
    action: () => void showJob(start, total),
    content: [
      h("p", {}, t("{n} message will be replayed.|{n} messages will be replayed.", { n: replayed })),
      backfill &&
        h(
          "p",
          {},
          t(
            "The rule runs on separate state, and its actions get {n} result.|The rule runs on separate state, and its actions get {n} results.",
            { n: backfill.results },
          ),
        ),
      remarks(dryRun),
      "to_topic" in replay &&
        notice("warning", t("Every subscriber receives them, including those that already have them.")),
    ],
  });
}

/**
 * The replays that are running or can be resumed, each with a button.
 * @param {() => void} close
 */
async function unfinishedJobs(close) {
  /** @type {Listing<Job & { dry_run: boolean }>} */
  const { data } = await get("jobs");
  const unfinished = data.filter((job) => job.resumable || (job.state === "running" && !job.dry_run));
  return unfinished.slice(0, 5).map((job) => {
    const resume = () => {
      close();
      void showJob(() => post(`jobs/${encodeURIComponent(job.id)}/resume`), null);
    };
    const label = t("Unfinished: {target}", { target: job.target ?? job.id });
    return h("div", { class: "row between" }, label, button(job.resumable ? t("Resume") : t("Show"), resume));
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
  const unfinished = h("div", { class: "stack", hidden: true });
  const dialog = confirm({
    title: t("Replay messages"),
    verb: t("Count messages"),
    content: [
      unfinished,
      field(t("Replay to"), kind),
      field(t("Topic or name"), target, t("{template} is the original topic.", { template: "${topic}" })),
      field(t("Messages per second"), rate),
    ],
    async action() {
      const replay = { query, [kind.value]: target.value.trim() };
      const dryRun = await follow(await post("archive/replay", { ...replay, dry_run: true }), () => {}, dialog.signal);
      if (dialog.signal.aborted) return;
      if (dryRun.state === "failed") throw new Error(dryRun.error);
      if (handled(dryRun) === dryRun.skipped && !dryRun.backfill?.results) {
        throw new Error([t("No archived message matches"), ...dryRun.notes].join("\n"));
      }
      confirmCount({ ...replay, rate: Number(rate.value) }, dryRun);
    },
  });
  void unfinishedJobs(dialog.close)
    .catch((error) => [notice("warning", messageOf(error))])
    .then((rows) => {
      replace(unfinished, rows);
      unfinished.hidden = rows.length === 0;
    });
}
