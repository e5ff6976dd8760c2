import { session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { parseTimestamp, timestamp } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { setQuery } from "../../core/router.js";
import { events } from "../../core/vocabulary.js";
import { field, input, select } from "../../components/form.js";

const DEFAULT_RANGE = "15m";

/**
 * The body of an archive query for the page's URL.
 * @param {URLSearchParams} query
 */
export function archiveQuery(query) {
  const value = (/** @type {string} */ name) => query.get(name) ?? undefined;
  const range = value("range") ?? DEFAULT_RANGE;
  return {
    since: range === "custom" ? value("since") : range,
    until: range === "custom" ? value("until") : undefined,
    topic: value("topic"),
    client: value("client"),
    text: value("text"),
    where: value("where"),
    events: query.has("event") ? [value("event")] : undefined,
  };
}

/**
 * @param {Page} page
 * @param {() => void} search
 */
export function filterForm(page, search) {
  const text = (/** @type {string} */ name, placeholder = "") =>
    input({ name, placeholder, class: "mono", value: page.query.get(name) });
  // The URL has times in UTC, so that a link means the same everywhere.
  const moment = (/** @type {string} */ name) => {
    const given = Date.parse(page.query.get(name) ?? "");
    return input({ name, type: "datetime-local", step: 1, value: given ? timestamp(given).slice(0, 19) : "" });
  };
  const ranges = {
    "15m": t("Last 15 minutes"),
    "1h": t("Last hour"),
    "24h": t("Last 24 hours"),
    "7d": t("Last 7 days"),
    custom: t("Custom"),
  };
  const range = select(ranges, page.query.get("range") ?? DEFAULT_RANGE, { name: "range" });
  const bounds = [field(t("Since"), moment("since")), field(t("Until"), moment("until"))];
  const element = h(
    "form",
    { class: "message-filters" },
    field(t("Time range"), range),
    bounds,
    field(t("Topic filter"), text("topic", "#")),
    field(t("Client id"), text("client")),
    field(t("Event"), select({ "": t("Any event"), ...events() }, page.query.get("event"), { name: "event" })),
    field(t("Contains text"), text("text")),
    session.isAdministrator && field(t("SQL condition"), text("where", "payload.temp > 40")),
    h("button", { class: "primary" }, t("Search")),
  );
  const showBounds = () => bounds.forEach((bound) => (bound.hidden = range.value !== "custom"));
  range.onchange = showBounds;
  showBounds();
  element.onsubmit = (event) => {
    event.preventDefault();
    const values = Object.fromEntries([...new FormData(element)].map(([name, value]) => [name, String(value).trim()]));
    for (const name of ["since", "until"]) values[name] &&= new Date(parseTimestamp(values[name])).toISOString();
    setQuery(page, values);
    search();
  };
  return element;
}
