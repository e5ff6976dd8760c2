// A box, and the panel of the selected one.

import { repeatsAction } from "../../core/cluster-problems.js";
import { h, joined } from "../../core/dom.js";
import { NONE, number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { healthCause, healthStates, healthText, needsAttention } from "../../components/health.js";
import { icon } from "../../components/icon.js";
import { shortened } from "../../components/links.js";
import { errorText } from "../../components/node-texts.js";
import { badge } from "../../components/states.js";

/**
 * @param {FlowBox} box
 * @param {boolean} isPartial whether a node's share is missing
 */
export function rateText({ rate }, isPartial) {
  if (rate == null || (isPartial && !rate)) return NONE;
  const amount = rate < 10000 ? number(rate) : `${number(rate / 1000)}k`;
  return `${isPartial ? "≥" : ""}${rate > 0 && rate < 0.05 ? "<0.1" : amount}/s`;
}

/** @param {FlowBox} box */
function stateBadge({ health, stateLabel }) {
  if (!health) return null;
  const [tone, label] = healthStates()[health.state];
  return h("span", { "data-health": health.state }, badge(tone, stateLabel ?? label));
}

/**
 * What the dashed edges show, in words.
 * @param {FlowBox} box
 */
function chain({ column, next, previous }) {
  const names = (/** @type {FlowBox[]} */ rules) => ({ rules: [...new Set(rules)].map(({ name }) => name).join(", ") });
  if (column === "action") return next.length > 0 && t("Feeds {rules}", names(next.flatMap((input) => input.next)));
  const feeding = column === "input" ? previous.flatMap((action) => action.previous) : [];
  return feeding.length > 0 && t("Fed by {rules}", names(feeding));
}

/** @param {FlowBox} box */
function summary(box) {
  return joined([box.kind, chain(box), box.detail], " · ");
}

/**
 * A topic wraps after a slash, and any other name is shortened.
 * @param {string} name
 */
function fitted(name) {
  if (!name.includes("/")) return shortened(name);
  const levels = name.split("/").map((level, index) => [index > 0 && ["/", h("wbr")], level]);
  return h("span", { class: "levels", title: name }, levels);
}

/**
 * A rule's box leaves the problem of an action to that action's box.
 * @param {FlowBox} box
 */
export function hasProblem({ health }) {
  return !!health && needsAttention(health) && !repeatsAction(health);
}

/** @param {FlowBox} box */
function toneOf(box) {
  return box.health && hasProblem(box) ? `problem ${healthStates()[box.health.state][0]}` : "";
}

/**
 * What it is, and its problem or else its description.
 * @param {FlowBox} box
 */
function caption(box) {
  const { health, kind } = box;
  if (!health || !hasProblem(box)) return summary(box);
  return joined([kind, health.detail ? errorText(health.detail) : healthCause(health)], " · ");
}

/**
 * @param {FlowPlace} place
 * @param {object} state
 * @param {boolean} state.isSelected
 * @param {boolean} state.isDimmed
 * @param {boolean} state.isTabStop
 * @param {string} state.rate
 * @param {() => void} select
 */
export function boxView({ key, box }, { isSelected, isDimmed, isTabStop, rate }, select) {
  const { column, kind, name, url } = box;
  const tabindex = isTabStop ? 0 : -1;
  // A filter may hide the other edges that end here.
  const isSum = box.previous.length > 1 && !!box.rate;
  const label = [`${kind} ${name}`, stateBadge(box)?.textContent].filter(Boolean).join(t(", "));
  return h(
    "div",
    { class: `box ${column} ${toneOf(box)} ${isDimmed ? "dimmed" : ""}`, "data-key": key },
    h("button", { type: "button", "aria-label": label, "aria-pressed": String(isSelected), tabindex, onclick: select }),
    h(
      "div",
      { class: "name" },
      icon(box.icon),
      url ? h("a", { href: url, tabindex, "aria-label": name }, fitted(name)) : h("span", {}, fitted(name)),
    ),
    h("p", {}, stateBadge(box), caption(box)),
    column !== "input" &&
      box.previous.length > 0 &&
      h("span", { class: box.rate ? "rate moving" : "rate" }, isSum && h("span", { title: t("Total") }, "Σ"), rate),
  );
}

/**
 * @param {FlowBox} box
 * @param {string} rate
 * @param {Child} controls
 */
export function panel(box, rate, controls) {
  const { name, url, health, counters = [], column } = box;
  const figures = column === "input" ? [] : [[column === "rule" ? t("Matched") : t("Rows"), rate], ...counters];
  return h(
    "section",
    { class: "flow-panel", "aria-label": t("Selection") },
    h(
      "div",
      { class: "row between" },
      h("div", { class: "row" }, h("strong", {}, url ? h("a", { href: url }, name) : name), stateBadge(box)),
      h("div", { class: "row" }, controls),
    ),
    h("p", { class: "muted" }, summary(box)),
    !!health?.message && healthText(health),
    h(
      "div",
      { class: "counters" },
      figures.map(([label, value]) => h("span", {}, h("span", { class: "muted" }, label), " ", h("strong", {}, value))),
    ),
  );
}
