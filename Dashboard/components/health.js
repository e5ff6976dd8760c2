// The node's health verdicts. The dashboard only shows them.

import { h } from "../core/dom.js";
import { meaningOf, t } from "../core/i18n.js";
import { sorted } from "../core/sorting.js";
import { select } from "./form.js";
import { causeSentence, englishText, errorText, nextStep, originalText, plainText } from "./node-texts.js";
import { badge, notice } from "./states.js";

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
 * The cause in the user's language, without the nodes that have it.
 * @param {Health} health
 */
export function healthCause({ reason, message, detail, nodes }) {
  const meaning = meaningOf(`health_${reason}`);
  if (meaning) return detail ? causeSentence(errorText(detail)) + meaning : meaning;
  return reason ? plainText(message.replace(` This affects ${nodes?.join(", ")}.`, "")) : message;
}

/** @param {Health} health */
export function healthBadge(health) {
  const { state, reason } = health;
  const [tone, label] = healthStates()[state];
  return h("span", { title: healthCause(health), "data-health": state, "data-reason": reason }, badge(tone, label));
}

/**
 * The cause and the next step, which a translated meaning includes.
 * @param {Health} health
 * @param {string} [title] stands above the text, and is not repeated in it
 * @returns {Child}
 */
export function healthAdvice(health, title) {
  const { reason, message, next } = health;
  let cause = healthCause(health);
  if (title) cause = cause.replace(`${title}: `, t("Cause: ")).replace(`${title}。`, "");
  if (!meaningOf(`health_${reason}`)) return [englishText(cause), nextStep(next)];
  return [cause, (needsAttention(health) || !!next) && originalText(message, next)];
}

/**
 * The same with the nodes that have the problem.
 * @param {Health} health
 */
export function healthText(health) {
  const nodes = health.nodes && h("small", { class: "below muted" }, t("On {nodes}", { nodes: health.nodes.join(", ") }));
  return h("div", { class: "wrap" }, healthAdvice(health), nodes);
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
