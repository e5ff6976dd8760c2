// The list of rules.

import { get, session } from "../core/api.js";
import { h, joined, replace } from "../core/dom.js";
import { NONE, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { keyOf } from "../core/objects.js";
import { href } from "../core/router.js";
import { enableSwitch } from "../components/changes.js";
import { shareBar } from "../components/chart.js";
import { button, filterBar, searchInput } from "../components/form.js";
import { healthBadge, healthFilter } from "../components/health.js";
import { icon } from "../components/icon.js";
import { card, pageHeader } from "../components/layout.js";
import { failureCount, originLabel, ruleLink, sinkLink, topicList } from "../components/links.js";
import { emptyState, liveRegion, missingNodes } from "../components/states.js";
import { pager, paging, table } from "../components/table.js";
import { showHistory } from "./rule/history.js";

/** @param {Rule} rule */
function results({ metrics }) {
  return shareBar([
    [t("Passed"), metrics.passed ?? 0, "first"],
    [t("Filtered out"), metrics["failed.no_result"] ?? 0, "faint"],
    [t("Error"), metrics["failed.exception"] ?? 0, "failing"],
  ]);
}

/** @param {Rule} rule */
function actions({ kind, sinks, actions: written }) {
  if (kind === "archive") return t("Archive");
  const republishes = JSON.stringify(written).includes('"republish"') && t("Republish");
  const all = joined([...sinks.slice(0, 2).map((id) => sinkLink(id)), sinks.length > 2 && "…", republishes], ", ");
  return all.length ? all : NONE;
}

/**
 * @param {Rule[]} rules
 * @param {() => void} refresh
 */
function ruleTable(rules, refresh) {
  return table(t("Rules"), rules, [
    [
      t("Rule"),
      (rule) => [
        h("strong", {}, ruleLink(rule.id)),
        rule.description && h("small", { class: "clip muted below" }, rule.description),
        h("small", { class: "below wide" }, originLabel(rule.origin)),
      ],
    ],
    [t("Health"), (rule) => healthBadge(rule.health)],
    [
      `${t("Topics")} → ${t("Actions")}`,
      (rule) => [topicList(rule.from), h("small", { class: "below" }, "→ ", actions(rule))],
      "wide",
    ],
    [t("Matched/s"), (rule) => number(rule.rate), "number wide"],
    [t("Passed / filtered out / error"), results, "wide"],
    [t("Errors"), (rule) => failureCount(rule.metrics.errors, href("rules", rule.id)), "number"],
    [
      t("Enabled"),
      (rule) =>
        enableSwitch(keyOf(rule.kind, rule.object_name), { isEnabled: rule.enable, origin: rule.origin }, refresh),
    ],
  ]);
}

/** @param {Page} page */
export function render(page) {
  const create = () =>
    session.isAdministrator && h("a", { class: "button primary", href: href("new-rule") }, icon("add"), t("New rule"));
  /** @param {Listing<Rule>} rules */
  const view = (rules) => {
    if (rules.data.length || paging(page).page > 1) {
      return [missingNodes(rules.meta.missing_nodes), ruleTable(rules.data, refresh), pager(page, rules, refresh)];
    }
    return page.query.has("search") || page.query.has("health")
      ? emptyState("search", t("No rule matches"), t("Search for a part of an id, a description or a topic."))
      : emptyState(
          "rules",
          t("No rules yet"),
          t("A rule selects messages with SQL and passes them to actions."),
          create(),
        );
  };
  const list = liveRegion(
    page.signal,
    (signal) => {
      const [search, health] = ["search", "health"].map((name) => page.query.get(name));
      return get("rules", { ...paging(page), search, health, metrics: true }, signal);
    },
    view,
  );
  const refresh = () => list.refresh();
  replace(
    page.root,
    pageHeader(t("Rules"), { actions: [button(t("History"), () => showHistory(null, refresh)), create()] }),
    card(
      "",
      null,
      filterBar(page, refresh, searchInput("search", t("Search by id, description or topic")), healthFilter()),
      list.element,
    ),
  );
}
