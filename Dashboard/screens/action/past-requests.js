// The outcomes of an action's rows that the archives have recorded, the newest first.

import { get, session } from "../../core/api.js";
import { h, patch } from "../../core/dom.js";
import { NONE } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { href } from "../../core/router.js";
import { latestOnly } from "../../core/tasks.js";
import { outcome } from "../../core/vocabulary.js";
import { searchWarnings, withEarlierProblems } from "../../components/archive.js";
import { button, field, input, select } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { messageLink, timeLabel } from "../../components/links.js";
import { periodForm, periodOf } from "../../components/period.js";
import { badge, emptyState, errorState, loadingState, notice } from "../../components/states.js";
import { table } from "../../components/table.js";

const DEFAULT_RANGE = "24h";
const ROWS_PER_SEARCH = 100;
const MAX_ROWS = 1000;

/**
 * Says which requests are not recorded, and why.
 * @param {PastRequests["recording"]} recording
 */
function recordingNotice({ extent, topics }) {
  if (extent === "all") return null;
  const topic = topics.find((filter) => !filter.startsWith("$"));
  const sentences = [
    extent === "none" ? t("No requests of this action are recorded.") : t("Only some requests are recorded."),
    topics.length > 0 &&
      t("A request is recorded with its message, and no archive has all messages of {topics}.", {
        topics: topics.join(", "),
      }),
  ];
  return notice(
    "warning",
    sentences.filter(Boolean).join(" "),
    session.isAdministrator &&
      topic && [" ", h("a", { href: href("new-archive", "", { topic }) }, t("Archive more topics"))],
  );
}

/** @param {PastRequest[]} requests */
function requestTable(requests) {
  return table(t("Past requests"), requests, [
    [t("Time"), (request) => timeLabel(request.at)],
    [t("Outcome"), (request) => badge(...outcome(request.outcome))],
    [t("Status"), (request) => request.status ?? NONE, "number"],
    [t("Message"), (request) => messageLink(request.message_id)],
    [t("Attempts"), (request) => request.attempts, "number wide"],
    [t("Node"), (request) => request.node, "wide"],
    [t("Cause"), (request) => h("span", { class: "clip muted" }, request.detail), "fill wide"],
  ]);
}

/**
 * @param {Page} page
 * @param {() => void} search
 */
function filterForm(page, search) {
  const outcomes = ["delivered", "dead letter", "failed", "dropped"].map((code) => [code, outcome(code)[1]]);
  return periodForm(page, DEFAULT_RANGE, search, [
    field(t("Outcome"), select([["", t("Any outcome")], ...outcomes], page.query.get("outcome"), { name: "outcome" })),
    field(
      t("Status"),
      input({ name: "status", placeholder: "503, 5xx", pattern: "[1-9][0-9xX]{0,2}", value: page.query.get("status") }),
    ),
  ]);
}

/**
 * @param {Page} page
 * @param {string} sinkId
 */
export function pastRequests(page, sinkId) {
  const [bar, body] = [h("div", { class: "result-bar" }), h("div", { class: "stack" })];
  const nextRun = latestOnly(page.signal);

  /**
   * @param {PastRequests | null} found
   * @param {boolean} isRunning
   */
  function show(found, isRunning) {
    const requests = found?.data ?? [];
    const stop = () => (nextRun(), show(found, false));
    patch(
      bar,
      h("span", { role: "status" }, t("{n} request|{n} requests", { n: requests.length })),
      isRunning
        ? button(t("Stop"), stop)
        : found?.meta.cursor && button(t("Load older rows"), () => void search(found)),
    );
    const isFinished = found && !found.meta.cursor && found.recording.extent !== "none";
    const empty = isFinished && emptyState("search", t("Nothing matches"), t("Widen the time range, or remove a filter."));
    patch(
      body,
      found && [recordingNotice(found.recording), searchWarnings(found.meta)],
      requests.length ? requestTable(requests) : isRunning ? loadingState() : empty,
    );
  }

  /**
   * A node ends a page at its time limit, so one search may take several pages.
   * @param {PastRequests | null} earlier is continued
   */
  async function search(earlier = null) {
    const signal = nextRun();
    const filter = {
      ...periodOf(page.query, DEFAULT_RANGE),
      outcome: page.query.get("outcome"),
      status: page.query.get("status"),
    };
    let found = earlier && { ...earlier, data: earlier.data.length < MAX_ROWS ? earlier.data : [] };
    const wanted = (found?.data.length ?? 0) + ROWS_PER_SEARCH;
    try {
      do {
        show(found, true);
        const query = { ...filter, cursor: found?.meta.cursor, limit: wanted - (found?.data.length ?? 0) };
        /** @type {PastRequests} */
        const next = await get(`actions/${encodeURIComponent(sinkId)}/requests`, query, signal);
        signal.throwIfAborted();
        const meta = withEarlierProblems(next.meta, found?.meta);
        found = { ...next, data: [...(found?.data ?? []), ...next.data], meta };
      } while (found.meta.cursor && found.data.length < wanted);
      show(found, false);
    } catch (error) {
      if (signal.aborted) return;
      patch(bar);
      patch(body, errorState(error, search));
    }
  }

  void search();
  return card(
    "",
    null,
    filterForm(page, () => void search()),
    bar,
    body,
  );
}
