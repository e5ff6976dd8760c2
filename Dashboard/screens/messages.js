// Searches the archive, the newest rows first, or follows it live.

import { post, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { setQuery } from "../core/router.js";
import { onStatus, status } from "../core/status.js";
import { latestOnly, sleep } from "../core/tasks.js";
import {
  archiveTabs,
  createArchivePrompt,
  searchArchive,
  searchWarnings,
  withEarlierProblems,
} from "../components/archive.js";
import { button } from "../components/form.js";
import { card, pageHeader } from "../components/layout.js";
import { exportRows } from "../components/progress.js";
import { emptyState, errorState, loadingState, messageOf, notice } from "../components/states.js";
import { coverage, followUnarchived, isBeyondTopics } from "./messages/coverage.js";
import { archiveQuery, filterForm } from "./messages/filters.js";
import { histogram } from "./messages/histogram.js";
import { confirmArchiveReplay } from "./messages/replay.js";
import { messageTable } from "./messages/rows.js";

const ROWS_PER_SEARCH = 100;
const MAX_ROWS = 1000;

/** @param {URLSearchParams} query */
function exportMessages(query) {
  /** @type {ArchivePage["meta"] | undefined} */
  let meta;
  return exportRows(
    "messages.jsonl",
    async (cursor, signal) => {
      const found = await post("archive/query", { ...archiveQuery(query), distinct: true, limit: 1000, cursor }, signal);
      meta = withEarlierProblems(found.meta, meta);
      return found;
    },
    () => meta && searchWarnings(meta),
  );
}

/**
 * The rows and the line above them.
 * @param {Page} page
 */
function results(page) {
  const [bar, body] = [h("div", { class: "result-bar" }), h("div", { class: "stack" })];
  const nextRun = latestOnly(page.signal);
  /** @type {ArchiveRow[]} */
  let rows = [];

  /**
   * @param {string} text
   * @param {Child} control
   * @param {Child} warnings
   * @param {Child} [whenEmpty]
   */
  function draw(text, control, warnings, whenEmpty = loadingState()) {
    patch(bar, h("span", { role: "status" }, text), control);
    patch(body, warnings, rows.length ? messageTable(rows) : whenEmpty);
  }

  /** @param {string} [cursor] */
  async function search(cursor) {
    const signal = nextRun();
    const filter = { ...archiveQuery(page.query), cursor, decode: true };
    const kept = cursor && rows.length < MAX_ROWS ? rows : [];
    let found = { rows: /** @type {ArchiveRow[]} */ ([]), meta: /** @type {ArchivePage["meta"] | null} */ (null) };
    const show = (/** @type {boolean} */ isRunning) => {
      rows = [...kept, ...found.rows];
      const { files = 0, files_done: done = 0 } = found.meta?.statistics ?? {};
      const next = found.meta ? found.meta.cursor : cursor;
      const scanned =
        (isRunning || done > 0) && t("scanned {done} of {n} file|scanned {done} of {n} files", { done, n: files });
      const stop = () => (nextRun(), show(false));
      draw(
        [t("{n} row|{n} rows", { n: rows.length }), scanned].filter(Boolean).join(" · "),
        isRunning ? button(t("Stop"), stop) : next && button(t("Load older rows"), () => void search(next)),
        [coverage(page.query), found.meta && searchWarnings(found.meta, isBeyondTopics)],
        isRunning
          ? undefined
          : emptyState("search", t("Nothing matches"), t("Widen the time range, choose another event, or remove a filter.")),
      );
    };
    show(true);
    await guarded(signal, async () => {
      for await (found of searchArchive(filter, ROWS_PER_SEARCH, signal)) show(true);
      show(false);
    });
  }

  /** @param {{ cursor?: string, skipped: number }} tail continues after a pause */
  async function follow(tail = { skipped: 0 }) {
    const signal = nextRun();
    const filter = { ...archiveQuery(page.query), since: undefined, until: undefined, follow: true, limit: MAX_ROWS };
    if (!tail.cursor) rows = [];
    /** @type {(isPaused: boolean, warnings?: Child) => void} */
    const show = (isPaused, warnings) =>
      draw(
        [
          isPaused ? t("Paused") : t("Live"),
          t("{n} row|{n} rows", { n: rows.length }),
          tail.skipped > 0 && t("{n} skipped", { n: tail.skipped }),
        ]
          .filter(Boolean)
          .join(" · "),
        isPaused ? button(t("Resume"), () => void follow(tail)) : button(t("Pause"), () => (nextRun(), show(true))),
        warnings,
        emptyState("messages", t("Waiting for messages"), t("New rows that match the filters appear here.")),
      );
    /** @type {ArchiveRow[]} */
    const unarchived = [];
    const collect = (/** @type {ArchiveRow[]} */ batch, /** @type {number} */ skipped) => {
      unarchived.push(...batch);
      tail.skipped += skipped + unarchived.splice(0, Math.max(0, unarchived.length - MAX_ROWS)).length;
    };
    /** @type {Child} */
    let failure;
    followUnarchived(page.query, signal, collect).catch((error) => (failure = notice("warning", messageOf(error))));
    await guarded(signal, async () => {
      while (!signal.aborted) {
        /** @type {ArchivePage} */
        const { data, meta } = await post("archive/query", { ...filter, cursor: tail.cursor, decode: true }, signal);
        const arrived = [...data, ...unarchived.splice(0)]
          .reverse()
          .sort((one, other) => other.timestamp - one.timestamp);
        const all = [...arrived, ...rows];
        Object.assign(tail, { cursor: meta.cursor, skipped: tail.skipped + Math.max(0, all.length - MAX_ROWS) });
        rows = all.slice(0, MAX_ROWS);
        show(false, [failure, searchWarnings(meta, isBeyondTopics)]);
        await sleep(data.length >= MAX_ROWS ? 100 : 1000, signal);
      }
    });
  }

  /**
   * @param {AbortSignal} signal
   * @param {() => Promise<void>} work
   */
  function guarded(signal, work) {
    return work().catch((error) => {
      if (signal.aborted) return;
      nextRun();
      patch(bar);
      patch(body, errorState(error, start));
    });
  }

  function start() {
    return page.query.has("live") ? follow() : search();
  }

  return { element: h("div", {}, bar, body), start };
}

/** @param {Page} page */
function searchScreen(page) {
  const list = results(page);
  const filters = h("div");
  const chart = histogram(page.signal, (since, until) => {
    setQuery(page, { range: "custom", since: new Date(since).toISOString(), until: new Date(until).toISOString() });
    replace(filters, filterForm(page, start));
    start();
  });
  function start() {
    void list.start();
    void chart.show(page.query.has("live") ? null : archiveQuery(page.query));
  }
  const live = button(
    null,
    () => {
      setQuery(page, { live: page.query.has("live") ? null : "on" });
      live.setAttribute("aria-checked", String(page.query.has("live")));
      start();
    },
    { class: "switch", role: "switch", "aria-checked": String(page.query.has("live")) },
  );
  const exportAll = () => exportMessages(page.query);
  const replay = () => {
    if (page.query.has("live")) throw new Error(t("A replay takes a time range. Switch Live off first."));
    confirmArchiveReplay(archiveQuery(page.query));
  };
  replace(filters, filterForm(page, start));
  start();
  return [
    pageHeader(t("Messages"), {
      actions: [
        h("label", { class: "row" }, live, t("Live")),
        button(t("Export as JSONL"), exportAll),
        session.isAdministrator && button(t("Replay"), replay),
      ],
    }),
    archiveTabs("messages"),
    card("", null, filters, chart.element, list.element),
  ];
}

/** @param {Page} page */
export function render(page) {
  /** @type {boolean | null} */
  let wasArchived = null;
  replace(page.root, pageHeader(t("Messages")), loadingState());
  onStatus(page.signal, () => {
    const { overview, error } = status;
    if (!overview) return replace(page.root, pageHeader(t("Messages")), errorState(error, status.refresh));
    const isArchived = overview.archives.length > 0;
    if (wasArchived || wasArchived === isArchived) return;
    wasArchived = isArchived;
    replace(
      page.root,
      isArchived
        ? searchScreen(page)
        : [pageHeader(t("Messages")), archiveTabs("messages"), card("", null, createArchivePrompt())],
    );
  });
}
