// How many rules, actions, listeners and subscribers are in each state, and the worst of them.

import { h } from "../../core/dom.js";
import { number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { href } from "../../core/router.js";
import { healthStates, healthText } from "../../components/health.js";
import { icon } from "../../components/icon.js";
import { card, padded, properties } from "../../components/layout.js";
import { ruleLink, sinkLink } from "../../components/links.js";
import { badge } from "../../components/states.js";

const MAX_PROBLEMS = 3;

/**
 * @param {Record<string, number>} counts by state
 * @param {(state: string) => string} list the URL of those in a state
 */
function stateLinks(counts, list) {
  const links = Object.entries(healthStates())
    .filter(([state]) => counts[state] > 0)
    .map(([state, [tone, label]]) => h("a", { href: list(state) }, badge(tone, `${label} ${number(counts[state])}`)));
  return h("span", { class: "row" }, links.length ? links : t("None"));
}

/** @param {HealthSummary["problems"][number]} problem */
export function problemSubject({ kind, id }) {
  return kind === "listener" ? h("a", { href: href("system") }, id) : kind === "rule" ? ruleLink(id) : sinkLink(id);
}

/**
 * Without the rules whose verdict only repeats that of an action.
 * @param {HealthSummary} summary
 */
export function rootProblems({ problems }) {
  return problems.filter(({ health }) => !/^action_(failing|degraded|paused|unknown)$/.test(health.reason));
}

/** @param {HealthSummary["problems"][number]} problem */
function problemItem(problem) {
  const [tone] = healthStates()[problem.health.state];
  return h(
    "li",
    { class: tone },
    icon(tone),
    h("div", {}, h("strong", {}, problemSubject(problem)), h("p", { class: "lines" }, healthText(problem.health))),
  );
}

/** @param {HealthSummary} summary */
export function healthCard(summary) {
  const { rules, actions, listeners, subscribers, missing_nodes: missing } = summary;
  const causes = rootProblems(summary);
  return card(
    t("Health"),
    causes.length > 0 && h("a", { href: href("flow", "", { problems: 1 }) }, t("Show in the flow")),
    padded(
      properties([
        [t("Rules"), stateLinks(rules, (health) => href("rules", "", { health }))],
        [t("Actions"), stateLinks(actions, (health) => href("actions", "", { health }))],
        [t("Listeners"), stateLinks(listeners, () => href("system"))],
        [t("Subscribers"), stateLinks(subscribers, (health) => href("clients", "", { health }))],
      ]),
      missing.length > 0 &&
        h("p", { class: "muted" }, t("{nodes} did not answer, so this is incomplete.", { nodes: missing.join(", ") })),
    ),
    causes.length > 0 && h("ul", { class: "alarms problems" }, causes.slice(0, MAX_PROBLEMS).map(problemItem)),
  );
}
