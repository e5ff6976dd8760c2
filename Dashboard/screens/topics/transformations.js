// The transformations in the order in which they run, with their counts and their latest errors.

import { get } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { keyOf } from "../../core/objects.js";
import { enableSwitch } from "../../components/changes.js";
import { card } from "../../components/layout.js";
import { originLabel, topicList } from "../../components/links.js";
import { emptyState, liveRegion, missingNodes } from "../../components/states.js";
import { table } from "../../components/table.js";
import { errorCard } from "./payloads.js";

/** @typedef {Transformation & { position: number, counts?: PayloadCheck }} Row a disabled one has no counts */

/** @param {Row} row */
function title({ name, description, origin }) {
  return [
    h("strong", {}, name),
    description && h("small", { class: "muted brief", title: description }, description),
    h("small", { class: "below wide" }, originLabel(origin)),
  ];
}

/** @param {Row} row */
function assignments({ operations }) {
  if (!Array.isArray(operations) || !operations.length) return NONE;
  return operations.map(({ key, value }) => h("div", { class: "mono wrap" }, `${key} ← ${value}`));
}

/** @param {Row} row */
function onFailure({ failure_action: code }) {
  /** @type {Record<string, string>} */
  const names = { ignore: t("Pass on"), drop: t("Reject"), disconnect: t("Reject and disconnect") };
  return names[code] ?? code;
}

/**
 * @param {() => void} refresh
 * @returns {import("../../components/table.js").Column<Row>[]}
 */
function columns(refresh) {
  const failed = (/** @type {Row} */ { counts }) =>
    h("span", { class: counts?.invalid ? "failures" : "muted" }, number(counts?.invalid));
  const enabled = (/** @type {Row} */ { name, enable, origin }) =>
    enableSwitch(keyOf("transformation", name), { isEnabled: enable, origin }, refresh);
  return [
    [t("Order"), ({ position }) => position],
    [t("Name"), title, "name"],
    [t("Topics"), ({ topics }) => topicList(topics), "wide"],
    [t("Sets"), assignments, "wide grow"],
    [t("On failure"), onFailure, "wide"],
    [t("Matched"), ({ counts }) => number(counts?.checked), "number"],
    [t("Failed"), failed, "number"],
    [t("Enabled"), enabled, "wide"],
  ];
}

/**
 * @param {[Transformation[], PayloadReport]} answers
 * @param {() => void} refresh
 */
function view([transformations, { payloads, missing_nodes: missing }], refresh) {
  const purpose = t("A transformation changes a message before rules, subscribers and archives get it.");
  if (!transformations.length) {
    const text = [purpose, " ", t("Define one under message_transformation in a rule file, or through the API.")];
    return card("", null, emptyState("topics", t("No transformations"), text));
  }
  const checks = payloads.filter(({ kind }) => kind === "transformation");
  const rows = transformations.map((each, index) => ({
    ...each,
    position: index + 1,
    counts: checks.find(({ name }) => name === each.name),
  }));
  return [
    missingNodes(missing),
    card("", null, table(t("Transformations"), rows, columns(refresh)), h("p", { class: "card-footer" }, purpose)),
    checks.filter(({ latest_errors: errors }) => errors.length).map(errorCard),
  ];
}

/** @param {Page} page */
export function transformationList({ signal }) {
  /** @type {(run: AbortSignal) => Promise<[Transformation[], PayloadReport]>} */
  const load = (run) => Promise.all([get("message_transformations", {}, run), get("payloads", {}, run)]);
  /** @type {() => void} */
  const refresh = () => region.refresh();
  const region = liveRegion(signal, load, (answers) => view(answers, refresh));
  return region.element;
}
