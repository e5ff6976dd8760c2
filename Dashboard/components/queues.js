// The large queues: their sizes, their ages, and when they will be full.

import { h } from "../core/dom.js";
import { bytes, duration, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { card, padded } from "./layout.js";
import { clientLink, ruleLink, sinkLink } from "./links.js";
import { badge } from "./states.js";
import { table } from "./table.js";

/** @param {Queue} queue */
function name({ kind, id, node }) {
  const link = { action: sinkLink, rule: ruleLink, session: clientLink, broadcast: String }[kind];
  const label = { action: t("Action"), rule: t("Rule"), session: t("Session"), broadcast: t("All sessions of this filter") }[kind];
  return [h("strong", {}, link(id)), h("small", { class: "below muted" }, node ? `${label} · ${node}` : label)];
}

/** @param {Queue} queue */
function forecast({ capacity_bytes: capacity, full_in_ms: time, growth_bytes_per_second: growth }) {
  if (time === 0) return badge("bad", t("Full"));
  if (time != null) return t("Full in {time}", { time: duration(time) });
  return growth == null || capacity == null ? t("Unknown") : t("Not growing");
}

/**
 * Returns nothing without a large queue.
 * @param {QueueList} list
 * @param {string} [action] the id of the only action to show
 */
export function queueCard({ queues, sessions, budgets, missing_nodes: missing }, action) {
  const shown = queues.filter(({ kind, id }) => !action || (kind === "action" && id === action));
  if (!shown.length) return null;
  const least = (/** @type {"free_bytes" | "free_rows"} */ key) =>
    budgets.flatMap((budget) => budget[key] ?? []).sort((one, other) => one - other)[0];
  const notes = [
    t("Free budget: {size}, {rows} rows.", { size: bytes(least("free_bytes")), rows: number(least("free_rows")) }),
    !action &&
      !!sessions?.count &&
      t("Sessions with queued messages: {count}. Their messages: {messages}.", {
        count: number(sessions.count),
        messages: number(sessions.messages),
      }),
    !sessions && t("Sessions and replicated queues are missing, because no leader has counted them."),
    missing.length > 0 && t("{nodes} did not answer, so this is incomplete.", { nodes: missing.join(", ") }),
  ];
  return card(
    t("Large queues"),
    null,
    table(t("Large queues"), shown, [
      [t("Name"), name, "name"],
      [t("Queued"), (queue) => number(queue.rows), "number"],
      [t("Dead letters"), (queue) => number(queue.dead_letters), "number wide"],
      [t("Size"), (queue) => bytes(queue.bytes), "number wide"],
      [t("Capacity"), (queue) => bytes(queue.capacity_bytes), "number wide"],
      [t("Oldest"), ({ oldest_age_ms: age }) => (age == null ? t("Unknown") : duration(age)), "number wide"],
      [t("Forecast"), forecast],
    ]),
    padded(h("p", { class: "muted" }, notes.filter(Boolean).join(" "))),
  );
}
