import { parseList } from "../../core/collections.js";
import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { choice, field, textArea } from "../../components/form.js";
import { CODECS } from "../../components/key-controls.js";

/**
 * Edits `definition.trigger`: topic filters, events, or all messages.
 * @param {Definition} definition
 * @param {RuleEvent[]} events
 * @param {() => void} onChange
 */
export function triggerField(definition, events, onChange) {
  /** @type {string[]} */
  const stored = [definition.trigger].flat();
  const topics = events.flatMap(({ topic }) => (topic?.startsWith("$events/") ? [topic] : []));
  const isAll = stored.length === 1 && ["all", "#"].includes(stored[0]);
  let mode = isAll ? "all" : stored.length && stored.every((topic) => topics.includes(topic)) ? "events" : "topics";
  const filters = textArea(mode === "topics" ? CODECS.list.read(stored.filter(Boolean)) : "", {
    rows: 2,
    required: true,
    "data-path": "trigger",
    placeholder: "sensors/+/temperature",
  });
  const boxes = topics.map((value) => h("input", { type: "checkbox", value, checked: stored.includes(value) }));
  const details = h("div", { "data-path": "trigger" });
  /** @type {Record<string, Child>} */
  const panels = {
    topics: field(t("Topic filters"), filters, t("One per line. + matches one level, # all further levels.")),
    events: h(
      "div",
      { class: "checks" },
      boxes.map((box) => h("label", {}, box, box.value.replace("$events/", ""))),
    ),
    all: h("p", { class: "muted" }, t("Every message that a client publishes, on any topic.")),
  };

  /** @returns {string[]} */
  function chosen() {
    if (mode === "events") return boxes.filter((box) => box.checked).map((box) => box.value);
    return mode === "all" ? ["#"] : (parseList(filters.value) ?? [filters.value]);
  }

  function store() {
    filters.setCustomValidity(CODECS.list.problem?.(filters.value) ?? "");
    const list = chosen();
    definition.trigger = list.length === 1 ? list[0] : list;
  }

  details.oninput = store;
  replace(details, panels[mode]);
  const modes = choice(
    t("Trigger"),
    { topics: t("Topics"), events: t("Events"), all: t("All messages") },
    mode,
    (value) => {
      mode = value;
      replace(details, panels[mode]);
      store();
      onChange();
    },
  );
  return {
    element: h(
      "div",
      { class: "stack tight" },
      h("div", { class: "row between" }, h("h2", {}, t("Trigger")), modes),
      details,
    ),
    /** A statement with the same sources, from which an example input is derived. */
    statement: () =>
      `SELECT * FROM ${chosen()
        .map((source) => `"${source}"`)
        .join(", ")}`,
  };
}
