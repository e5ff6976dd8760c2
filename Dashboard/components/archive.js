// What the screens that read the archive share.

import { post, session } from "../core/api.js";
import { h } from "../core/dom.js";
import { timestamp } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { saveObstacle, status } from "../core/status.js";
import { covers } from "../core/topics.js";
import { coverageNotices, isSameGap, withoutGaps } from "./coverage.js";
import { tabs } from "./layout.js";
import { emptyState, missingNodes, notice } from "./states.js";

/**
 * Searches the newest rows first, each event once. A node ends a page at its time limit, so one search may take several.
 * @param {Record<string, unknown>} filter
 * @param {number} limit
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<{ rows: ArchiveRow[], meta: ArchivePage["meta"] }>} all rows so far, after each page
 */
export async function* searchArchive(filter, limit, signal) {
  /** @type {ArchiveRow[]} */
  const rows = [];
  let { cursor } = filter;
  /** @type {ArchivePage["meta"] | undefined} */
  let meta;
  do {
    /** @type {ArchivePage} */
    const page = await post(
      "archive/query",
      { ...filter, distinct: true, order: "newest", limit: limit - rows.length, cursor },
      signal,
    );
    rows.push(...page.data);
    cursor = page.meta.cursor;
    meta = withEarlierProblems(page.meta, meta);
    yield { rows, meta };
  } while (cursor && rows.length < limit);
}

/**
 * @param {ArchivePage["meta"]} meta
 * @param {ArchivePage["meta"] | undefined} earlier
 */
export function withEarlierProblems(meta, earlier) {
  if (!earlier) return meta;
  const both = (/** @type {"missing_nodes" | "damage" | "warnings"} */ key) => [
    ...new Set([...earlier[key], ...meta[key]]),
  ];
  const isNew = (/** @type {ArchiveGap} */ gap) =>
    !earlier.gaps.some((old) => old.node === gap.node && old.cause === gap.cause);
  const gaps = [...earlier.gaps, ...meta.gaps.filter(isNew)];
  const [known, found] = [earlier.coverage ?? [], meta.coverage ?? []];
  const coverage = [...known, ...found.filter((gap) => !known.some((old) => isSameGap(old, gap)))];
  const warnings = withoutGaps(both("warnings"), [...known, ...found]);
  return { ...meta, gaps, coverage, missing_nodes: both("missing_nodes"), damage: both("damage"), warnings };
}

/** @param {ArchiveGap} gap */
function gapText({ node, cause, since, until }) {
  const values = { node, since: timestamp(since).slice(0, 19), until: timestamp(until ?? since).slice(0, 19) };
  if (cause === "no_copy")
    return t("Rows of {node} from {since} to {until} are missing: no running node has them.", values);
  return until
    ? t("{node} is gone. Any rows that it had from {since} to {until} are lost.", values)
    : t("{node} did not answer. Its rows since {since} may be missing.", values);
}

/**
 * The nodes and the periods that an answer lacks.
 * @param {string[]} missing
 * @param {ArchiveGap[]} gaps
 */
export function absences(missing, gaps) {
  return [
    missingNodes(missing.filter((node) => !gaps.some((gap) => gap.node === node))),
    gaps.map((gap) => notice("warning", gapText(gap))),
  ];
}

/**
 * @param {ArchivePage["meta"]} meta
 * @param {(gap: CoverageGap) => boolean} isShown false for a gap that the page explains itself
 */
export function searchWarnings({ missing_nodes: missing, gaps, damage, warnings, coverage = [] }, isShown = () => true) {
  return [
    absences(missing, gaps),
    coverageNotices(coverage.filter(isShown)),
    [...damage, ...withoutGaps(warnings, coverage)].map((text) => notice("warning", text)),
  ];
}

export function createArchivePrompt() {
  return emptyState(
    "messages",
    t("Messages are not archived"),
    t("An archive records messages, connections and drops from its creation, so that you can find a fault later."),
    h(
      "div",
      { class: "row" },
      saveObstacle() || h("a", { class: "button primary", href: href("new-archive") }, t("Create an archive")),
      session.isAdministrator && h("a", { class: "button", href: href("topics") }, t("Explore live topics")),
    ),
  );
}

/** The filters of the messages that are archived. */
export function archivedTopics() {
  return [...new Set(status.overview?.archives.flatMap(({ topics }) => topics))];
}

/** @param {string} topic or a filter */
export function isArchived(topic) {
  return archivedTopics().some((filter) => covers(filter, topic));
}

/** @param {"messages" | "archives"} current */
export function archiveTabs(current) {
  return tabs([
    [t("Search"), href("messages"), current === "messages"],
    [t("Archives"), href("archives"), current === "archives"],
  ]);
}
