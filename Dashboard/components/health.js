// The node's health verdicts. The dashboard only shows them.

import { h } from "../core/dom.js";
import { meaningOf, t } from "../core/i18n.js";
import { sorted } from "../core/sorting.js";
import { select } from "./form.js";
import { withDisplayNames } from "./links.js";
import { badge, nodeMessage, notice } from "./states.js";

/** @returns {Record<HealthState, [Tone, string]>} the worst first */
export function healthStates() {
  return {
    failing: ["bad", t("Failing")],
    degraded: ["warning", t("Degraded")],
    paused: ["warning", t("Paused")],
    unknown: ["neutral", t("Unknown")],
    healthy: ["good", t("Healthy")],
    idle: ["neutral", t("Idle")],
    disabled: ["neutral", t("Disabled")],
  };
}

/** @param {Health} health */
export function needsAttention({ state }) {
  return ["failing", "degraded", "paused", "unknown"].includes(state);
}

/**
 * The cause alone, in the user's language.
 * @param {Health} health
 */
export function healthCause({ reason, message }) {
  return meaningOf(`health_${reason}`) ?? withDisplayNames(message);
}

/** @param {Health} health */
export function healthBadge(health) {
  const { state, reason } = health;
  const [tone, label] = healthStates()[state];
  return h("span", { title: healthCause(health), "data-health": state, "data-reason": reason }, badge(tone, label));
}

/**
 * The cause and the next step.
 * @param {Health} health
 */
export function healthText({ reason, message, next }) {
  return nodeMessage(`health_${reason}`, withDisplayNames(message) + (next ? `\nNext: ${next}` : ""));
}

/**
 * For the page of one object.
 * @param {Health} health
 * @param {Child} [heading]
 */
export function healthNotice(health, heading) {
  const [tone] = healthStates()[health.state];
  const element = notice(tone, heading && h("div", { class: "row" }, heading), healthText(health));
  // Its numbers change with each poll, and an alert would interrupt a screen reader each time.
  element.removeAttribute("role");
  return element;
}

/**
 * For the `states` of a `listTable`.
 * @returns {import("./state-filter.js").States<{ health: Health }>}
 */
export function byHealth() {
  return { name: "health", labels: healthStates(), of: ({ health }) => health.state };
}

/**
 * For a column's `sort`: the worst first.
 * @param {{ health: Health }} row
 */
export function healthRank({ health }) {
  return Object.keys(healthStates()).indexOf(health.state);
}

/**
 * For the `order` of a `listTable`. The rows without a problem stay in place when their traffic begins.
 * @template {{ health: Health }} Row
 * @param {Row[]} rows
 * @param {(row: Row) => string} nameOf
 */
export function problemsFirst(rows, nameOf) {
  return sorted(sorted(rows, nameOf), (row) => (needsAttention(row.health) ? healthRank(row) : null));
}

/** For the `filterBar` of a list that the node filters. */
export function healthFilter() {
  const states = Object.entries(healthStates()).map(([state, [, label]]) => [state, label]);
  return select([["", t("Any health")], ...states], "", { name: "health", "aria-label": t("Health") });
}
