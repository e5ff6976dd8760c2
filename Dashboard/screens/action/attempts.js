// A webhook's latest requests. The nodes keep a bounded number, so the browser filters them.

import { get, orNull, post, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, duration, time } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { href, queryString, setQuery } from "../../core/router.js";
import { outcome } from "../../core/vocabulary.js";
import { copy } from "../../components/code.js";
import { openDialog } from "../../components/dialog.js";
import { button, filterBar, searchInput, select } from "../../components/form.js";
import { curlCommand, requestView, responseView } from "../../components/http.js";
import { card, properties } from "../../components/layout.js";
import { clientLink, messageLink, timeLabel, topicLink } from "../../components/links.js";
import { badge, emptyState, liveRegion, missingNodes, notice, toast } from "../../components/states.js";
import { PAGE_SIZE, pager, paging, table } from "../../components/table.js";

/**
 * @param {HTTPRequest} request
 * @param {boolean} [isTruncated]
 */
export function requestDetails(request, isTruncated) {
  return [
    h(
      "div",
      { class: "row between" },
      h("h3", {}, t("Request")),
      button(t("Copy as curl"), () => copy(curlCommand(request)), { class: "plain" }),
    ),
    isTruncated && notice("neutral", t("The body is truncated: the log keeps only its beginning.")),
    requestView(request),
  ];
}

/**
 * @param {Page} page
 * @param {Attempt[]} attempts of one delivery, the newest first
 */
function showDelivery(page, attempts) {
  const [last] = attempts;
  setQuery(page, { delivery: last.id });
  const dialog = openDialog(
    t("Delivery"),
    [
      properties([
        ["webhook-id", h("span", { class: "mono" }, last.id)],
        [t("Message"), messageLink(last.message_id)],
        [t("Topic"), topicLink(last.topic)],
        [t("Client"), clientLink(last.clientid)],
        [t("Rows"), last.rows],
        [t("Node"), last.node],
      ]),
      attempts.map((attempt) => [
        h("h3", {}, t("Attempt {n}", { n: attempt.attempt }), " · ", timeLabel(attempt.at)),
        responseView(attempt),
      ]),
      last.request && requestDetails(last.request, last.request_truncated),
    ],
    "drawer",
  );
  dialog.signal.addEventListener("abort", () => setQuery(page, { delivery: null }));
}

/**
 * A refused row is taken from the dead letters, so that a later replay does not send it a third time.
 * @param {string} sinkId
 * @param {Attempt} attempt
 */
async function resend(sinkId, { id, node, outcome: code }) {
  /** @type {Listing<{ replayed: number }> | null} */
  const replays = code === "refused" ? await post("dead_letters/replay", { sink: sinkId, id }).catch(orNull) : null;
  if (replays?.data.some(({ replayed }) => replayed)) return toast("good", t("Queued again."));
  const { response } = await post(`actions/${encodeURIComponent(sinkId)}/resend${queryString({ node })}`, {
    webhook_id: id,
  });
  openDialog(t("Response"), responseView(response, true));
}

/**
 * A row that is being retried is sent again anyway, and the log has only the first row of a batch.
 * @param {string} sinkId
 * @param {Attempt} attempt
 * @param {() => void} refresh
 */
function resendButton(sinkId, attempt, refresh) {
  const isOffered = session.isAdministrator && attempt.outcome !== "retry" && attempt.rows === 1;
  return isOffered && button(t("Resend"), () => resend(sinkId, attempt).finally(refresh), { class: "plain" });
}

/**
 * @param {Attempt[]} attempts
 * @param {URLSearchParams} query
 */
function filtered(attempts, query) {
  const since = query.has("minutes") ? Date.now() - Number(query.get("minutes")) * 60000 : 0;
  const text = query.get("search") ?? "";
  return attempts.filter(
    (attempt) =>
      attempt.at >= since &&
      (query.get("outcome") ?? attempt.outcome) === attempt.outcome &&
      String(attempt.status ?? "").startsWith(query.get("status") ?? "") &&
      [attempt.clientid, attempt.topic, attempt.message_id, attempt.id].some((value) => (value ?? "").includes(text)),
  );
}

/**
 * @param {Page} page
 * @param {string} sinkId
 * @param {() => boolean} isRunning a disabled action has no log
 */
export function attemptLog(page, sinkId, isRunning) {
  let linked = page.query.get("delivery");
  /** @param {Listing<Attempt>} log */
  const view = ({ data, meta }) => {
    const show = (/** @type {string | null} */ id) =>
      showDelivery(
        page,
        data.filter((attempt) => attempt.id === id),
      );
    if (data.some(({ id }) => id === linked)) show(linked);
    linked = null;
    if (!data.length) {
      return [
        missingNodes(meta.missing_nodes),
        emptyState(
          "deliveries",
          t("No requests yet"),
          t("Publish a message that matches the trigger, and its request appears here."),
        ),
      ];
    }
    const matches = filtered(data, page.query);
    const end = paging(page).page * PAGE_SIZE;
    const shown = matches.slice(end - PAGE_SIZE, end);
    return [
      missingNodes(meta.missing_nodes),
      shown.length
        ? table(t("Requests"), shown, [
            [t("Time"), (attempt) => button(timeLabel(attempt.at), () => show(attempt.id), { class: "link" })],
            [t("Outcome"), (attempt) => badge(...outcome(attempt.outcome))],
            [t("Status"), (attempt) => attempt.status ?? NONE, "number"],
            [t("Topic"), (attempt) => topicLink(attempt.topic), "wide"],
            [t("Client"), (attempt) => clientLink(attempt.clientid), "wide"],
            [t("Message"), (attempt) => messageLink(attempt.message_id), "wide"],
            [t("Attempt"), (attempt) => attempt.attempt, "number wide"],
            [t("Duration"), (attempt) => duration(attempt.timings_ms.total), "number wide"],
            [t("Operations"), (attempt) => resendButton(sinkId, attempt, refresh), "actions"],
          ])
        : emptyState("search", t("Nothing matches"), t("Change the filters.")),
      pager(page, { data: shown, meta: { count: matches.length, hasnext: end < matches.length } }, refresh),
      h(
        "p",
        { class: "card-footer" },
        t("Each node keeps its last 100 successes and 100 failures. The oldest is from {time}.", {
          time: time(data[data.length - 1].at),
        }),
        h("a", { href: href("actions", sinkId, { tab: "requests" }) }, t("Search by date")),
      ),
    ];
  };
  const log = liveRegion(
    page.signal,
    async (signal) =>
      isRunning() ? get(`actions/${encodeURIComponent(sinkId)}/deliveries`, {}, signal) : { data: [], meta: {} },
    view,
    2000,
  );
  const refresh = () => log.refresh();
  const outcomes = ["delivered", "retry", "refused"].map((code) => [code, outcome(code)[1]]);
  const filters = filterBar(
    page,
    refresh,
    searchInput("search", t("Client, topic or message id")),
    searchInput("status", t("Status")),
    select([["", t("Any outcome")], ...outcomes], "", { name: "outcome", "aria-label": t("Outcome") }),
    select(
      [
        ["", t("Any time")],
        ["15", t("Last 15 minutes")],
        ["60", t("Last hour")],
      ],
      "",
      { name: "minutes", "aria-label": t("Time") },
    ),
  );
  return { element: card(t("Requests"), null, filters, log.element), refresh };
}
