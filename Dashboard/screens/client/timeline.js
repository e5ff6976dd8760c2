// A client's archived events across nodes and sessions, the newest first.

import { h, joined } from "../../core/dom.js";
import { time } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { href, setQuery } from "../../core/router.js";
import { status } from "../../core/status.js";
import { eventOf, reason } from "../../core/vocabulary.js";
import { createArchivePrompt, searchArchive, searchWarnings } from "../../components/archive.js";
import { coverageNotices } from "../../components/coverage.js";
import { choice } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { messageLink, timeLabel, topicLink } from "../../components/links.js";
import { emptyState, liveRegion } from "../../components/states.js";

/** Of each kind, so that a busy client's messages do not push its connections out. */
const MAX_ROWS = 300;
const SESSION_EVENTS = [
  "client.connected",
  "client.disconnected",
  "client.connack",
  "client.check_authz_complete",
  "session.subscribed",
  "session.unsubscribed",
  "delivery.dropped",
];
const MESSAGE_EVENTS = ["message.publish", "message.dropped", "message.delivered"];

/**
 * Consecutive messages, or equal drops, become one run.
 * @param {ArchiveRow[]} rows
 */
function runs(rows) {
  /** @type {ArchiveRow[][]} */
  const result = [];
  for (const row of rows) {
    const run = result[result.length - 1];
    if (row.id && run?.[0].event === row.event && run[0].reason === row.reason) run.push(row);
    else result.push([row]);
  }
  return result;
}

/**
 * What the client did wrong, in the node's words.
 * @param {ArchiveRow} row
 * @returns {string | undefined}
 */
function faultOf({ event, detail }) {
  return event.startsWith("client.") && detail?.includes('"reason_detail"') ? JSON.parse(detail).reason_detail : undefined;
}

/**
 * A takeover's address is that of the connection nearest in time.
 * @param {ArchiveRow} row
 * @param {ArchiveRow[]} rows
 */
function explanation(row, rows) {
  if (row.event === "client.connected") return row.peerhost && t("from {address}", { address: row.peerhost });
  const user = row.event === "client.connack" && row.username && t("as the user {name}", { name: row.username });
  const fault = faultOf(row);
  if (user || fault)
    return joined([reason(row.reason), user, fault && h("span", { lang: "en" }, fault)], " · ");
  const distance = (/** @type {ArchiveRow} */ other) => Math.abs(other.timestamp - row.timestamp);
  const [successor] = ["takenover", "discarded"].includes(row.reason)
    ? rows
        .filter((other) => other.event === "client.connected" && distance(other) < 5000)
        .sort((a, b) => distance(a) - distance(b))
    : [];
  return successor?.peerhost ? t("taken over from {address}", { address: successor.peerhost }) : reason(row.reason);
}

/**
 * @param {ArchiveRow[]} run
 * @param {ArchiveRow[]} rows
 * @param {boolean} isCut whether it goes on beyond the rows that were loaded
 */
function entry(run, rows, isCut) {
  const [row] = run;
  const n = run.length;
  const oldest = run[run.length - 1].timestamp;
  const [tone, title] = eventOf(row);
  const topics = [...new Set(run.map(({ topic }) => topic).filter(Boolean))];
  const all = href("messages", "", {
    client: row.clientid,
    event: row.event,
    range: "custom",
    since: new Date(oldest).toISOString(),
    until: new Date(row.timestamp + 1).toISOString(),
  });
  return h(
    "li",
    { class: tone },
    h(
      "div",
      { class: "step" },
      h(
        "div",
        { class: "row" },
        h("strong", {}, title),
        run.length > 1
          ? h("a", { href: all }, isCut ? t("at least {n} messages", { n }) : t("{n} message|{n} messages", { n }))
          : row.id && messageLink(row.id),
        topics.slice(0, 2).map((topic) => topicLink(topic)),
        topics.length > 2 && `+${topics.length - 2}`,
        h("span", {}, explanation(row, rows)),
      ),
      h(
        "small",
        { class: "muted" },
        joined([[run.length > 1 && `${time(oldest)} – `, timeLabel(row.timestamp)], row.node], " · "),
      ),
    ),
  );
}

/**
 * @param {Page} page
 * @param {string[]} events
 * @param {AbortSignal} signal
 */
async function newest(page, events, signal) {
  const filter = { client: page.id, events, since: page.query.get("range") ?? "24h" };
  const pages = [];
  for await (const found of searchArchive(filter, MAX_ROWS, signal)) pages.push(found);
  return pages[pages.length - 1];
}

/** @param {Page} page */
export function clientTimeline(page) {
  const load = (/** @type {AbortSignal} */ signal) =>
    Promise.all([SESSION_EVENTS, MESSAGE_EVENTS].map((events) => newest(page, events, signal)));
  const region = liveRegion(
    page.signal,
    load,
    ([session, messages]) => {
      // "No subscribers" follows most publishes of a device, and would break up every run.
      const published = messages.rows.filter((row) => row.reason !== "no_subscribers");
      const rows = [...session.rows, ...published].sort((a, b) => b.timestamp - a.timestamp);
      if (!rows.length && status.overview?.archives.length === 0) return createArchivePrompt();
      const cut = (/** @type {typeof session} */ found) =>
        found.meta.cursor && time(found.rows[found.rows.length - 1].timestamp);
      const [eventsCut, messagesCut] = [cut(session), cut(messages)];
      return [
        searchWarnings(session.meta),
        coverageNotices(messages.meta.coverage?.filter(({ cause }) => cause === "delayed")),
        rows.length
          ? h(
              "ol",
              { class: "timeline" },
              runs(rows).map((run) => entry(run, rows, !!messagesCut && run.includes(published[published.length - 1]))),
            )
          : emptyState("clients", t("No events in this period"), t("Check the client id, or choose a longer period.")),
        (eventsCut || messagesCut) &&
          h(
            "p",
            { class: "card-footer" },
            eventsCut
              ? t("Events older than {time} are left out.", { time: eventsCut })
              : t("Messages older than {time} are left out.", { time: messagesCut || "" }),
            h(
              "a",
              { href: href("messages", "", { client: page.id, event: "any", range: page.query.get("range") ?? "24h" }) },
              t("Search all"),
            ),
          ),
      ];
    },
    5000,
  );
  const periods = choice(
    t("Time range"),
    { "1h": t("1 hour"), "24h": t("1 day"), "7d": t("7 days") },
    page.query.get("range") ?? "24h",
    (range) => {
      setQuery(page, { range });
      region.refresh();
    },
  );
  return { element: card(t("Timeline"), periods, region.element), refresh: region.refresh };
}
