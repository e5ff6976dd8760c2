// All actions that queue rows, and their dead letters.

import { actionTypes, loadActionTypes, typeTitle } from "../core/action-types.js";
import { get, session } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { ownerOf } from "../core/objects.js";
import { currentRoute, href } from "../core/router.js";
import { isBacklogKnown } from "../core/status.js";
import { enableSwitch } from "../components/changes.js";
import { filterBar, searchInput, select, toggleSwitch } from "../components/form.js";
import { byHealth, healthRank, problemsFirst } from "../components/health.js";
import { icon } from "../components/icon.js";
import { card, pageHeader } from "../components/layout.js";
import { failureCount, originLabel, ruleLink } from "../components/links.js";
import { backlogCount, sinkState } from "../components/sinks.js";
import { emptyState, loadingState } from "../components/states.js";
import { MAX_ITEMS, listTable } from "../components/table.js";
import { deadLetterGroups } from "./action/dead-letters.js";

/**
 * An inline action runs when its rule does.
 * @param {Sink} sink
 * @param {() => void} refresh
 */
function enabled({ id, name, enable, origin, health }, refresh) {
  const { key } = ownerOf(id);
  if (key.kind !== "rule") return enableSwitch(key, { isEnabled: enable !== false, origin }, refresh);
  const obstacle = t("It runs when the rule {rule} does.", { rule: key.name });
  return toggleSwitch(t("Enable {name}", { name }), health.state !== "disabled", refresh, obstacle);
}

/** @param {Sink} sink */
function originOf({ id, origin }) {
  const { key } = ownerOf(id);
  return key.kind === "rule" ? [h("span", { class: "muted" }, t("Rule")), " ", ruleLink(key.name)] : originLabel(origin);
}

/** @param {Sink} sink */
function deadLetters({ id, dead_letters: count }) {
  return isBacklogKnown() ? failureCount(count, href("actions", id, { tab: "dead-letters" })) : backlogCount(count);
}

/** @param {Page} page */
export async function render(page) {
  replace(page.root, loadingState());
  await loadActionTypes(page.signal);
  if (currentRoute().name === "webhooks") page.query.set("type", "http");
  const newWebhook = () =>
    session.isAdministrator &&
    h("a", { class: "button primary", href: href("new-webhook") }, icon("add"), t("New webhook"));
  /** @type {() => void} */
  const refresh = () => list.refresh();
  const ifKnown = (/** @type {number} */ count) => (isBacklogKnown() ? count : null);
  /** @type {import("../components/table.js").Column<Sink>[]} */
  const columns = [
    [
      t("Name"),
      (sink) => [
        h("strong", {}, h("a", { href: href("actions", sink.id) }, sink.name)),
        sink.url && h("small", { class: "muted brief", title: sink.url }, sink.url),
      ],
      "name",
      ["name", (sink) => `${sink.name} ${sink.id}`],
    ],
    [t("Type"), (sink) => typeTitle(sink.type), "wide", ["type", (sink) => typeTitle(sink.type)]],
    [t("Health"), sinkState, "", ["health", healthRank]],
    [t("Queued"), (sink) => backlogCount(sink.queued), "number", ["queued", (sink) => ifKnown(sink.queued)]],
    [t("Delivered"), (sink) => number(sink.success), "number wide", ["delivered", (sink) => sink.success]],
    [t("Dead letters"), deadLetters, "number wide", ["dead-letters", (sink) => ifKnown(sink.dead_letters)]],
    [t("Origin"), originOf, "wide optional"],
    [t("Enabled"), (sink) => enabled(sink, refresh), "wide"],
  ];
  const list = listTable(page, {
    label: t("Actions"),
    columns,
    states: byHealth(),
    order: (sinks) => problemsFirst(sinks, (sink) => sink.name),
    load: (signal) => {
      const [type, search] = ["type", "search"].map((name) => page.query.get(name));
      return get("sinks", { type, search, limit: MAX_ITEMS }, signal);
    },
    empty: () =>
      page.query.has("search")
        ? emptyState("search", t("Nothing matches"), t("Search for a part of a name, a URL or a rule."))
        : emptyState(
            "webhooks",
            t("No actions yet"),
            t("Choose a trigger and a URL, and messages arrive in your application."),
            newWebhook(),
          ),
  });
  const types = select([["", t("Any type")], ...actionTypes().map(({ name }) => [name, typeTitle(name)])], "", {
    name: "type",
    "aria-label": t("Type"),
  });
  replace(
    page.root,
    pageHeader(t("Actions"), {
      actions: [
        session.isAdministrator && h("a", { class: "button", href: href("new-action") }, t("New action")),
        newWebhook(),
      ],
    }),
    card(
      "",
      null,
      filterBar(page, refresh, searchInput("search", t("Search by name, URL or rule")), types),
      list.element,
    ),
    deadLetterGroups(page.signal),
  );
}
