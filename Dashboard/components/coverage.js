// What the archives have not recorded, or no longer have.

import { h } from "../core/dom.js";
import { number, timestamp } from "../core/format.js";
import { t } from "../core/i18n.js";
import { notice } from "./states.js";

/** @param {CoverageGap} gap */
function causeText({ cause, message, archive = "", event = "", topic = "", recorded = [], detail = "", count = 0 }) {
  const values = { archive, event, topic, detail, recorded: recorded.join(", "), count: number(count) };
  switch (cause) {
    case "topic_not_recorded":
      return topic
        ? t("{event} was not archived for {topic}.", values)
        : t("{event} was archived only for {recorded}.", values);
    case "selective":
      return detail === "refusals"
        ? t("The archive {archive} recorded {event} only for refusals.", values)
        : t("The archive {archive} recorded only some rows of {event} ({detail}).", values);
    case "topic_partly_recorded":
      return t("Of {topic}, {event} was archived only for {recorded}.", values);
    case "event_not_recorded":
      return t("{event} was not archived.", values);
    case "not_started":
      return t("Nothing was recorded: the archive did not exist yet.");
    case "disabled":
      return t("The archive {archive} was disabled and recorded nothing.", values);
    case "removed":
      return t("The archive {archive} was removed and recorded nothing.", values);
    case "cannot_run":
      return t("The archive {archive} could not run and recorded nothing.", values);
    case "forgotten":
      return t("What the archive {archive} recorded is no longer known.", values);
    case "queue_full":
      return t("The buffer of the archive {archive} was full. Rows dropped: {count}.", values);
    case "expired":
      return t("Rows expired in the buffer of the archive {archive}: {count}.", values);
    case "failed":
      return t("Rows that the archive {archive} could not record: {count}. See the dead letters.", values);
    case "unwritten":
      return t("Rows still queued when the archive {archive} was removed: {count}. See the dead letters.", values);
    case "stopped":
      return t("Rows that the archive {archive} lost from memory when it stopped: {count}.", values);
    case "crashed":
      return t("The archive {archive} may have lost rows: its buffer was in memory when the node crashed.", values);
    case "queued":
      return t("Rows that the archive {archive} has not written yet, and that are not searched: {count}.", values);
    case "retention":
      return t("Retention has deleted rows of the archive {archive}.", values);
    case "deleted":
      return t("Files of the archive {archive} that were deleted outside Sluice, for example by a lifecycle rule: {count}.", values);
    case "other_bucket":
      return t("Rows of the archive {archive} are in another bucket or prefix, which was not searched.", values);
    case "bucket_not_searched":
      return t("Rows of the archive {archive} are only in object storage, which was not searched.", values);
    case "no_archive":
      return t("There is no archive, so nothing was recorded.");
    case "delayed":
      return t("Delayed messages that are waiting, and are archived when they are due: {count}.", values);
    default:
      return message;
  }
}

/** @param {CoverageGap} gap */
function periodText({ since, until }) {
  const values = { since: timestamp(since ?? 0).slice(0, 19), until: timestamp(until ?? 0).slice(0, 19) };
  if (since === undefined) return until === undefined ? "" : t("before {until}", values);
  return until === undefined ? t("Since {since}", values) : t("From {since} to {until}", values);
}

/** @param {CoverageGap[]} gaps */
export function coverageNotices(gaps = []) {
  return gaps.map((gap) => {
    const { periods, nodes = [], cause, detail } = gap;
    const facts = [periods && t("{periods} periods", { periods }), periodText(gap), ...nodes, cause !== "selective" && detail];
    return notice("warning", causeText(gap), " ", h("span", { class: "muted" }, facts.filter(Boolean).join(" · ")));
  });
}

/**
 * The API repeats each gap's English sentence among its warnings and notes.
 * @param {string[]} texts
 * @param {CoverageGap[]} gaps
 */
export function withoutGaps(texts, gaps) {
  return texts.filter((text) => !gaps.some(({ message }) => message === text));
}

/**
 * Two pages of a search may report one gap with different counts.
 * @param {CoverageGap} a
 * @param {CoverageGap} b
 */
export function isSameGap(a, b) {
  const keys = /** @type {const} */ (["cause", "archive", "event", "topic", "since", "detail"]);
  return keys.every((key) => a[key] === b[key]);
}
