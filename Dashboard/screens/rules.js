// The list of rules.

import { get, session } from "../core/api.js";
import { h, joined, replace } from "../core/dom.js";
import { NONE, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { keyOf } from "../core/objects.js";
import { printsRows, republishesOf } from "../core/republish.js";
import { href } from "../core/router.js";
import { enableSwitch } from "../components/changes.js";
import { shareBar } from "../components/chart.js";
import { button, filterBar, searchInput } from "../components/form.js";
import { byHealth, healthBadge, healthRank, problemsFirst } from "../components/health.js";
import { icon } from "../components/icon.js";
import { card, pageHeader } from "../components/layout.js";
import { displayName, failureCount, originLabel, ruleURL, sinkLink, topicList } from "../components/links.js";
import { emptyState } from "../components/states.js";
import { MAX_ITEMS, listTable } from "../components/table.js";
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
function actions(rule) {
  const { kind, sinks } = rule;
  if (kind === "archive") return t("Archive");
  const others = [republishesOf(rule).length > 0 && t("Republish"), printsRows(rule) && t("Console")];
  const all = joined([...sinks.slice(0, 2).map((id) => sinkLink(id)), sinks.length > 2 && "…", ...others], ", ");
  return all.length ? all : NONE;
}

/** @param {Rule} rule */
function title({ id, description, origin, version }) {
  const note = version && h("span", { class: "muted" }, " · ", t("Version {n}", { n: version }));
  return [
    h("strong", {}, h("a", { href: ruleURL(id) }, displayName(id))),
    description && h("small", { class: "muted brief", title: description }, description),
    h("small", { class: "below wide" }, originLabel(origin), note),
  ];
}

/**
 * @param {() => void} refresh
 * @returns {import("../components/table.js").Column<Rule>[]}
 */
function columns(refresh) {
  const errors = (/** @type {Rule} */ rule) => failureCount(rule.metrics.errors, ruleURL(rule.id));
  const enabled = (/** @type {Rule} */ rule) =>
    enableSwitch(keyOf(rule.kind, rule.object_name), { isEnabled: rule.enable, origin: rule.origin }, refresh);
  return [
    [t("Rule"), title, "name", ["name", (rule) => rule.id]],
    [t("Health"), (rule) => healthBadge(rule.health), "", ["health", healthRank]],
    [
      `${t("Topics")} → ${t("Actions")}`,
      (rule) => [topicList(rule.from), h("small", { class: "below" }, "→ ", actions(rule))],
      "wide grow",
      ["topic", (rule) => rule.from[0]],
    ],
    [t("Matched/s"), (rule) => number(rule.rate), "number wide", ["rate", (rule) => rule.rate]],
    [t("Passed / filtered out / error"), results, "wide optional"],
    [t("Errors"), errors, "number", ["errors", (rule) => rule.metrics.errors]],
    [t("Enabled"), enabled],
  ];
}

/** @param {Page} page */
export function render(page) {
  const create = () =>
    session.isAdministrator && h("a", { class: "button primary", href: href("new-rule") }, icon("add"), t("New rule"));
  /** @type {() => void} */
  const refresh = () => list.refresh();
  const list = listTable(page, {
    label: t("Rules"),
    columns: columns(refresh),
    states: byHealth(),
    order: (rules) => problemsFirst(rules, (rule) => rule.id),
    load: (signal) => get("rules", { search: page.query.get("search"), metrics: true, limit: MAX_ITEMS }, signal),
    empty: () =>
      page.query.has("search")
        ? emptyState("search", t("No rule matches"), t("Search for a part of an id, a description or a topic."))
        : emptyState(
            "rules",
            t("No rules yet"),
            t("A rule selects messages with SQL and passes them to actions."),
            create(),
          ),
  });
  const filters = filterBar(page, refresh, searchInput("search", t("Search by id, description or topic")));
  replace(
    page.root,
    pageHeader(t("Rules"), {
      actions: [
        h("a", { class: "button", href: href("topics", "", { tab: "transformations" }) }, t("Transformations")),
        button(t("History"), () => showHistory(null, refresh)),
        create(),
      ],
    }),
    card("", null, filters, list.element),
  );
}
