// The options of a rule: alarms, windows, filters and the bounds of its state.

import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { card, fold, padded } from "../../components/layout.js";
import { foldedFields, groupFields } from "../../components/schema-form.js";

/** The keys that the rule's page edits elsewhere, or not at all. */
const OWN_KEYS = ["sql", "actions", "enable", "name", "description", "metadata"];

/** @returns {Record<string, [title: string, purpose: Child]>} by key */
function groups() {
  const example = h("code", {}, "GROUP BY clientid, tumblingwindow(mi, 1)");
  return {
    silent: [t("Alert on silence"), t("A row when a device has sent nothing for a while.")],
    sustained: [t("Alert on a lasting condition"), t("A row when a condition has stayed true for a while.")],
    window: [t("Time window"), [t("One row for each period. The SQL defines the window:"), " ", example]],
    on_change: [t("Only changes"), t("A row passes only if it differs from the last one.")],
    suppress: [t("Suppress repeats"), t("After a row, others with its key are held back for a while.")],
    throttle: [t("Throttle"), t("At most so many rows in a period.")],
    state: [t("Limits of the state"), t("How much the rule remembers, and for how long.")],
  };
}

/**
 * `on_change` may be written as its list of fields. It becomes a mapping at its first edit.
 * @param {FormKey} key
 * @param {Definition} definition
 */
function fieldsOf(key, definition) {
  const written = definition[key.name];
  const isList = key.name === "on_change" && (typeof written === "string" || Array.isArray(written));
  if (!isList) return groupFields(key, definition);
  /** @type {Definition} */
  const expanded = { on_change: { fields: written } };
  const oninput = () => (definition.on_change = expanded.on_change);
  return h("div", { oninput }, groupFields(key, expanded));
}

/**
 * @param {FormKey[]} keys
 * @param {Definition} definition edited in place; a key without a field stays as it is
 */
export function optionsCard(keys, definition) {
  const described = groups();
  const folds = Object.entries(described).flatMap(([name, [title, purpose]]) =>
    keys
      .filter((key) => key.name === name)
      .map((key) => {
        const summary = h("span", {}, title, " ", h("code", { class: "key" }, name));
        const element = fold(summary, h("p", { class: "muted" }, purpose), fieldsOf(key, definition));
        element.dataset.path = name;
        element.open = definition[name] != null;
        return element;
      }),
  );
  const others = fold(t("Other options"), foldedFields(keys, definition, [...OWN_KEYS, ...Object.keys(described)]));
  return card(t("Alerts, windows and filters"), null, padded(h("div", { class: "folds rule-options" }, folds, others)));
}
