// What happened to one message. A stage that was not recorded never looks like one that did not happen.

import { get, orNull, post, session } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { timestamp } from "../core/format.js";
import { meaningOf, t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { outcome, reason } from "../core/vocabulary.js";
import { absences } from "../components/archive.js";
import { copyable } from "../components/code.js";
import { coverageNotices, withoutGaps } from "../components/coverage.js";
import { button } from "../components/form.js";
import { card, padded, pageHeader, properties } from "../components/layout.js";
import { clientLink, messageLink, payloadCheckLink, ruleLink, sinkLink, timeLabel, topicLink } from "../components/links.js";
import { errorText } from "../components/node-texts.js";
import { payloadViewer } from "../components/payload.js";
import { badge, emptyState, liveRegion, loadingState, notice } from "../components/states.js";
import { confirmArchiveReplay } from "./messages/replay.js";
import { rowName, stateDetail } from "./messages/state-steps.js";

const MAX_STEPS = 100;
/** A trace reads all dead letters, so it is kept up to date only this long. */
const FOLLOW_FOR = 60000;

/** The notes of a trace that the stages express themselves. */
const NOTES = {
  noDeliveries: "Deliveries to subscribers are not recorded",
  rules: "Rule results are not recorded",
  noArchive: "No archive is running",
  noPublish: "Its publishing is not in the archive",
};

/**
 * The sentence for a step's `cause`; nothing for an unknown one.
 * @param {TraceStep} step
 * @returns {Child}
 */
function explanation({ cause, message }) {
  /** @type {Record<string, Child>} */
  const sentences = {
    will: t("The client's will"),
    waiting: t("It is waiting to be published."),
    expires_first: t("It is waiting, but expires first and will be dropped."),
    in_queue: t("It is still in the queue, and will not be sent."),
    retained: t("New subscriptions get it."),
    empty: t("Its payload is empty, so it deleted the topic's retained message."),
    replaced: [t("Replaced by"), " ", messageLink(message ?? "")],
    expired: reason("expired"),
    removed: t("It was deleted or replaced, or exceeded a limit of the retainer."),
    restart: t("It may have been lost: a node has stopped or started since, and a crash loses the queues in memory."),
    unsent: t("The client has been offline since, but the message is not queued, and no drop is recorded."),
    pass: t("It was passed on nevertheless."),
    reject: t("It was rejected."),
    disconnect: t("It was rejected, and its client was disconnected."),
    no_drops: t("No archive records the drops of its topic."),
    consumed: t("A rule with consume takes its topic, so it may have had no subscribers."),
    no_outcome: t("A subscription or a link may have ended in transit, or the archive did not record deliveries then."),
  };
  return sentences[cause ?? ""];
}

/**
 * What a transformation has changed, such as `topic a → b, qos 1 → 0, payload.sender`.
 * @param {string} text
 */
function changes(text) {
  const [, topic, qos, retain, keys] =
    /^(?:topic (.*?))?(?:(?:^|, )qos (\d → \d))?(?:(?:^|, )retain \w+ → (\w+))?(?:(?:^|, )((?:payload|user_property).*))?$/s.exec(
      text,
    ) ?? [];
  const parts = [
    topic && t("Topic {change}", { change: topic }),
    qos && `QoS ${qos}`,
    retain && (retain === "true" ? t("Set the retain flag") : t("Cleared the retain flag")),
    keys && t("Set {keys}", { keys }),
  ];
  return parts.filter(Boolean).join(" · ") || text;
}

/** @param {TraceStep} step */
function detail({ stage, outcome: code, detail: text, generation, changed, message }) {
  if (code === "dropped" && stage === "sink" && text === "queue_full") return t("The action's buffer was full.");
  if (code === "dropped" && stage === "sink" && text === "purged") return t("The dead letter was purged.");
  if (code === "dropped") return reason(text);
  if (code === "not recorded") return t("No outcome is recorded, and it is not queued.");
  if (code === "transformed") return changes(text);
  if (code === "none") return t("The rules took it.");
  if (code === "republished" || code === "replied")
    return [topicLink(text.slice(3, text.lastIndexOf(" as "))), " ", messageLink(message ?? "")];
  if (stage === "received" && message) return [t("Republished from"), " ", messageLink(message)];
  if (stage === "rule") {
    const cause = code === "failed" || code === "held back" ? text.split(/[,;]/)[0] : "";
    const version = generation === undefined ? "" : t("Generation {n}", { n: generation });
    return [meaningOf(cause.split(":")[0]), cause, version, changed && t("SQL changed since")].filter(Boolean).join(" · ");
  }
  if (text === "the client is offline") return t("the client is offline");
  const [, attempt, result] = (stage === "sink" && /^attempt (\d+), (.*)/s.exec(text)) || [];
  return attempt
    ? `${t("Attempt {n}", { n: Number(attempt) })} · ${errorText(result.replace(/, number \d+$/, ""))}`
    : text.replace(/^qos/, "QoS").replace(/, number \d+$/, "");
}

/**
 * @param {TraceStep} step
 * @returns {Child}
 */
function description(step) {
  if (!step.state) return explanation(step) ?? detail(step);
  if (step.stage !== "sink") return stateDetail(step.cause, step.state);
  const own = step.detail.replace(/(^|; )row: [^;]*$/, "");
  return [detail({ ...step, detail: own }), own && " · ", rowName(step.state)];
}

/** @param {TraceStep} step */
function stepView(step) {
  const link =
    step.outcome === "invalid" || step.outcome === "transformed"
      ? payloadCheckLink
      : ({ rule: ruleLink, sink: sinkLink }[step.stage] ?? clientLink);
  const [tone, text] = outcome(step.outcome);
  return h(
    "div",
    { class: "step" },
    h(
      "div",
      { class: "row" },
      badge(step.detail === "no_subscribers" ? "warning" : tone, text),
      step.subject && step.subject !== "republish" && link(step.subject),
      step.until && h("span", {}, t("until {time}", { time: timestamp(step.until) })),
      h("span", {}, description(step)),
      step.fault && h("span", { class: "mono", lang: "en" }, step.fault),
    ),
    h("small", { class: "muted" }, step.time && [timeLabel(step.time), " · "], step.node),
  );
}

/** @param {Child} howToRecord */
function notRecorded(howToRecord) {
  const row = h("div", { class: "row" }, badge("neutral", t("Not recorded")), h("p", { class: "muted" }, howToRecord));
  return h("div", { class: "step" }, row);
}

/** @param {Trace} trace */
function traceView({ steps, notes, topic = "#", missing_nodes: missing, skipped_rules: skipped, gaps, coverage = [], recorded }) {
  const has = (/** @type {string} */ stage) => steps.some((step) => step.stage === stage);
  const isNoted = (/** @type {string} */ start) => notes.some((note) => note.startsWith(start));
  const arrivals = steps.filter(
    (step) => step.stage === "received" && step.cause !== "pass" && step.outcome !== "transformed",
  );
  const isUnpublished =
    arrivals.length > 0 && arrivals.every((step) => ["delayed", "refused", "invalid"].includes(step.outcome));
  // Each stage needs an element of its own.
  const incomplete = () => missing.length > 0 && notRecorded(t("Not all nodes answered."));
  const none = (/** @type {string} */ stage, /** @type {string} */ text) =>
    !has(stage) &&
    (incomplete() ||
      (!has("received") && notRecorded(t("The message is not in the archive."))) ||
      (stage !== "subscriber" && skipped?.length !== 0 && notRecorded(t("Not all rules could be evaluated for it."))) ||
      h("p", { class: "muted" }, isUnpublished ? t("It has not been published.") : text));
  /** @type {[string, string, Child][]} */
  const stages = [
    [
      "received",
      t("Received"),
      !has("received") && (incomplete() || notRecorded(t("To record it, an archive's trigger must match its topic."))),
    ],
    [
      "rule",
      t("Rules"),
      none("rule", t("No rule matched its topic.")) ||
        (!recorded &&
          h(
            "small",
            { class: "muted" },
            t("Rule results are not recorded. These come from evaluating the active rules again."),
          )),
    ],
    ["sink", t("Actions"), none("sink", t("No rule passed it to an action."))],
    [
      "subscriber",
      t("Subscribers"),
      isNoted(NOTES.noDeliveries)
        ? notRecorded([
            t("To record deliveries, add {topic} to an archive's deliveries.", { topic }),
            " ",
            h("a", { href: href("archives") }, t("Archives")),
          ])
        : none("subscriber", t("No delivery is recorded so far.")),
    ],
  ];
  return [
    absences(missing, gaps),
    coverageNotices(coverage),
    h(
      "ol",
      { class: "timeline" },
      stages.map(([stage, title, note]) => {
        const own = steps.filter((step) => step.stage === stage);
        const tones = own.map((step) => (step.detail === "no_subscribers" ? "warning" : outcome(step.outcome)[0]));
        return h(
          "li",
          { class: ["bad", "warning", "good"].find((tone) => tones.some((found) => found === tone)) },
          h(
            "div",
            { class: "stack tight" },
            h("h3", {}, title),
            own.slice(0, MAX_STEPS).map(stepView),
            own.length > MAX_STEPS && h("p", { class: "muted" }, t("and {n} more", { n: own.length - MAX_STEPS })),
            note,
          ),
        );
      }),
    ),
    withoutGaps(notes, coverage)
      .filter((note) => !Object.values(NOTES).some((start) => note.startsWith(start)))
      .map((note) => notice("neutral", note)),
  ];
}

/** @param {ArchiveRow} row */
function messageView(row) {
  return card(
    t("Message"),
    null,
    padded(
      properties([
        [t("Time"), timestamp(row.timestamp)],
        [t("Topic"), copyable(row.topic, topicLink(row.topic))],
        [t("Client"), clientLink(row.clientid)],
        ["QoS", row.qos],
        [t("Retained"), row.retain ? t("Yes") : t("No")],
        [t("Node"), row.node],
      ]),
      session.isAdministrator
        ? payloadViewer(row)
        : h("p", { class: "muted" }, t("Only administrators see payloads.")),
    ),
  );
}

/**
 * The row of a message that was rejected for its payload, and so has no publish.
 * @param {string} id
 * @param {AbortSignal} signal
 */
async function rejectedRow(id, signal) {
  /** @type {ArchivePage} */
  const { data } = await post("archive/query", { id, events: ["message.dropped"], limit: 1, decode: true }, signal);
  return data.find((row) => row.reason === "validation_failed" || row.reason === "transformation_failed");
}

/** @param {Page} page */
export async function render({ root, id, signal }) {
  replace(root, loadingState());
  /** @type {ArchivePage} */
  const {
    data: [row],
    meta,
  } = await post("archive/query", { id, events: ["message.publish"], limit: 1, decode: true }, signal);
  const shown = row ?? (await rejectedRow(id, signal));
  const followUntil = Date.now() + FOLLOW_FOR;
  /** @type {Trace | null | undefined} */
  let latest;
  const trace = liveRegion(
    signal,
    async (run) => {
      if (latest === undefined || Date.now() < followUntil) {
        latest = await get(`messages/${encodeURIComponent(id)}`, {}, run).catch(orNull);
      }
      return latest;
    },
    (found) =>
      found
        ? traceView(found)
        : [coverageNotices(meta.coverage), emptyState(
            "search",
            t("This message was not found"),
            t("No archive recorded it, or its retention has ended."),
            h("a", { href: href("messages") }, t("Messages")),
          )],
    10000,
  );
  replace(
    root,
    pageHeader(t("Message trace"), {
      parent: [t("Messages"), href("messages")],
      summary: h("span", { class: "mono" }, id),
      actions: row &&
        session.isAdministrator && [
          h("a", { class: "button", href: href("new-rule", "", { message: id }) }, t("Open in the playground")),
          button(t("Replay"), () => confirmArchiveReplay({ id })),
        ],
    }),
    h(
      "div",
      { class: shown && "columns wide-left" },
      card(t("What happened"), null, trace.element),
      shown && messageView(shown),
    ),
  );
}
