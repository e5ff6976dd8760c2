// Subscriptions at other MQTT brokers, whose messages rules read.

import { session } from "../core/api.js";
import { h, joined, replace } from "../core/dom.js";
import { NONE, number } from "../core/format.js";
import { total } from "../core/gather.js";
import { t } from "../core/i18n.js";
import { keyOf } from "../core/objects.js";
import { href } from "../core/router.js";
import { enableSwitch } from "../components/changes.js";
import { icon } from "../components/icon.js";
import { card, pageHeader } from "../components/layout.js";
import { originLabel, ruleLink, shortened, topicList } from "../components/links.js";
import { emptyState } from "../components/states.js";
import { listTable } from "../components/table.js";
import { cause, isEnabled, loadSources, rateOf, rateText, sourceStates, stateBadge } from "./source/state.js";

const MAX_RULES = 3;

/** @param {SourceSummary} source */
function nameCell({ object: { id, name, definition } }) {
  const topic = definition.parameters?.topic;
  return [
    h("a", { href: href("sources", id), "aria-label": name }, h("strong", {}, shortened(name))),
    topic && h("small", { class: "below wide" }, topicList([topic])),
  ];
}

/** @param {SourceSummary} source */
function stateCell(source) {
  const text = cause(source);
  return [stateBadge(source), text && h("small", { class: "below wrap" }, text)];
}

/** @param {SourceSummary} source */
function ruleCell({ rules }) {
  const more = rules.length > MAX_RULES && t("and {n} more", { n: rules.length - MAX_RULES });
  return rules.length ? joined([...rules.slice(0, MAX_RULES).map(ruleLink), more], ", ") : NONE;
}

/** @param {Page} page */
export function render(page) {
  const toggle = (/** @type {SourceSummary} */ { object }) =>
    enableSwitch(keyOf("source", object.name, object.type), { isEnabled: isEnabled(object), origin: object.origin }, () =>
      list.refresh(),
    );
  const received = (/** @type {SourceSummary} */ { nodes }) => total(nodes, "received");
  /** @type {import("../components/table.js").Column<SourceSummary>[]} */
  const columns = [
    [t("Name"), nameCell, "", ["name", ({ object }) => object.id]],
    [t("State"), stateCell, "grow", ["state", ({ state }) => Object.keys(sourceStates()).indexOf(state)]],
    [t("Rules"), ruleCell, "grow wide"],
    [t("Received"), (source) => number(received(source)), "number wide", ["received", received]],
    [t("Rate"), rateText, "number wide", ["rate", rateOf]],
    [t("Defined in"), ({ object }) => originLabel(object.origin), "wide"],
    [t("Enabled"), toggle],
  ];
  const list = listTable(page, {
    label: t("Sources"),
    load: loadSources,
    columns,
    states: { name: "state", labels: sourceStates(), of: ({ state }) => state },
    empty: () =>
      emptyState(
        "sources",
        t("No sources"),
        t("A source subscribes at another MQTT broker, and rules read its messages."),
      ),
  });
  const add = h("a", { class: "button primary", href: href("new-source") }, icon("add"), t("New source"));
  replace(
    page.root,
    pageHeader(t("Sources"), { actions: session.isAdministrator && add }),
    card("", null, list.element),
  );
}
