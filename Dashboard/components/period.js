// A search form with a period, which the page's URL holds.

import { h } from "../core/dom.js";
import { parseTimestamp, timestamp } from "../core/format.js";
import { t } from "../core/i18n.js";
import { setQuery } from "../core/router.js";
import { field, input, select } from "./form.js";

/**
 * @param {URLSearchParams} query
 * @param {string} defaultRange
 */
export function periodOf(query, defaultRange) {
  const range = query.get("range") ?? defaultRange;
  if (range !== "custom") return { since: range, until: undefined };
  return { since: query.get("since") ?? undefined, until: query.get("until") ?? undefined };
}

/**
 * @param {Page} page
 * @param {string} defaultRange
 * @param {() => void} search called when the URL has the values of all named controls
 * @param {Child} fields the other filters
 */
export function periodForm(page, defaultRange, search, fields) {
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
  const range = select(ranges, page.query.get("range") ?? defaultRange, { name: "range" });
  const bounds = [field(t("Since"), moment("since")), field(t("Until"), moment("until"))];
  const element = h(
    "form",
    { class: "message-filters" },
    field(t("Time range"), range),
    bounds,
    fields,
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
