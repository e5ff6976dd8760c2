// How many rules, actions, listeners and subscribers are in each state.

import { h } from "../../core/dom.js";
import { number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { href } from "../../core/router.js";
import { healthStates } from "../../components/health.js";
import { card, padded, properties } from "../../components/layout.js";
import { badge } from "../../components/states.js";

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

/** @param {HealthSummary} summary */
export function healthCard(summary) {
  const { rules, actions, listeners, subscribers, missing_nodes: missing } = summary;
  return card(
    t("Health"),
    summary.problems.length > 0 && h("a", { href: href("flow", "", { problems: 1 }) }, t("Show in the flow")),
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
  );
}
