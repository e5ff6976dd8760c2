import { session } from "../../core/api.js";
import { t } from "../../core/i18n.js";
import { status } from "../../core/status.js";
import { events } from "../../core/vocabulary.js";
import { field, input, select } from "../../components/form.js";
import { periodForm, periodOf } from "../../components/period.js";

const DEFAULT_RANGE = "15m";
const ANY_EVENT = "any";

/**
 * Without a choice, the screen shows the messages themselves.
 * @param {URLSearchParams} query
 */
function chosenEvent(query) {
  return query.get("event") ?? "message.publish";
}

/** @param {URLSearchParams} query */
export function includesMessages(query) {
  return [ANY_EVENT, "message.publish"].includes(chosenEvent(query));
}

/**
 * The body of an archive query for the page's URL.
 * @param {URLSearchParams} query
 */
export function archiveQuery(query) {
  const value = (/** @type {string} */ name) => query.get(name) ?? undefined;
  return {
    ...periodOf(query, DEFAULT_RANGE),
    topic: value("topic"),
    client: value("client"),
    text: value("text"),
    where: value("where"),
    version: query.has("where") ? status.overview?.rule_version : undefined,
    events: chosenEvent(query) === ANY_EVENT ? undefined : [chosenEvent(query)],
  };
}

/**
 * @param {Page} page
 * @param {() => void} search
 */
export function filterForm(page, search) {
  const text = (/** @type {string} */ name, placeholder = "") =>
    input({ name, placeholder, class: "mono", value: page.query.get(name) });
  const kinds = { ...events(), [ANY_EVENT]: t("Any event") };
  return periodForm(page, DEFAULT_RANGE, search, [
    field(t("Topic filter"), text("topic", "#")),
    field(t("Client id"), text("client")),
    field(t("Event"), select(kinds, chosenEvent(page.query), { name: "event" })),
    field(t("Contains text"), text("text")),
    session.isAdministrator && field(t("SQL condition"), text("where", "payload.temp > 40")),
  ]);
}
