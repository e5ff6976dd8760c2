// Edits a rule's actions.

import { actionTypes, typeSummary, typeTitle } from "../../core/action-types.js";
import { get } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { indexOfInline, loadObject, ownerOf } from "../../core/objects.js";
import { askForName } from "../../components/changes.js";
import { openDialog } from "../../components/dialog.js";
import { button, field, select } from "../../components/form.js";
import { icon } from "../../components/icon.js";
import { itemFields } from "./action-fields.js";

/** @returns {{ label: string, summary?: string, item: Definition }[]} */
function templates() {
  const inline = actionTypes().flatMap((type) =>
    type.offered && type.inline
      ? [{ label: typeTitle(type.name), summary: typeSummary(type), item: { [type.inline]: {} } }]
      : [],
  );
  return [
    ...inline,
    { label: t("Republish"), item: { function: "republish", args: { payload: "${.}" } } },
    { label: t("Console"), item: { function: "console" } },
  ];
}

/**
 * Gives a webhook or another rule's inline action a name, under which any rule can use it.
 * @param {Sink} sink
 * @param {(id: string) => void} use
 */
async function reuse(sink, use) {
  const { key, position } = ownerOf(sink.id);
  if (key.kind === "action") return use(sink.id);
  const index = position && indexOfInline([(await loadObject(key)).definition.actions].flat(), position);
  askForName(
    { verb: "share", key, index },
    {
      title: t("Reuse {name}", { name: sink.name }),
      verb: t("Reuse"),
      proposal: `${key.name}-action`,
      text: position
        ? t("It becomes an action with a name, which both rules use.")
        : t(
            "An action with this webhook's settings and secrets is created, which any rule can use. The webhook stays as it is.",
          ),
      done: (name) => use(`${sink.type}:${name}`),
    },
  );
}

/**
 * @param {string | undefined} ruleId whose own inline actions are not offered
 * @param {(item: ActionItem) => void} add
 */
async function chooseAction(ruleId, add) {
  /** @type {Listing<Sink>} */
  const { data } = await get("sinks", { limit: 1000 });
  const sinks = data.filter(({ id, type, origin }) => {
    const { kind, name } = ownerOf(id).key;
    if (type === "console") return false;
    return kind === "action" || (origin === "API" && (kind === "webhook" || (kind === "rule" && name !== ruleId)));
  });
  const use = (/** @type {ActionItem} */ item) => {
    dialog.close();
    add(item);
  };
  const existing = select(
    sinks.map(({ name, type }, index) => [String(index), `${name} (${typeTitle(type)})`]),
    null,
  );
  const dialog = openDialog(t("Add an action"), [
    h(
      "div",
      { class: "row" },
      templates().map(({ label, summary, item }) => button(label, () => use(item), { title: summary })),
    ),
    sinks.length > 0 &&
      h(
        "div",
        { class: "row bottom" },
        field(t("Or an existing action"), existing),
        button(t("Use"), () => reuse(sinks[Number(existing.value)], use)),
      ),
  ]);
}

/**
 * @param {ActionItem[]} actions edited in place
 * @param {{ ruleId?: string, forms: Forms, isEditable: boolean, onChange: () => void }} options `onChange` is called
 *   when one is added or removed
 */
export function actionsEditor(actions, { ruleId, forms, isEditable, onChange }) {
  const element = h("div", { class: "action-list" });

  function draw() {
    replace(
      element,
      actions.map((_, index) => {
        const { title, fields } = itemFields(actions, index, { forms, ruleId, isEditable });
        const remove = () => change(() => actions.splice(index, 1));
        const label = t("Remove action {n}", { n: index + 1 });
        const heading = h(
          "div",
          { class: "row between" },
          h("strong", {}, title),
          button(icon("close"), remove, { class: "plain", "aria-label": label }),
        );
        return h("div", { class: "padded stack tight" }, heading, fields);
      }),
      !actions.length && h("p", { class: "padded muted" }, t("Without an action, the rule only counts its rows.")),
    );
  }

  /** @param {() => void} edit */
  function change(edit) {
    edit();
    draw();
    onChange();
  }

  const add = (/** @type {ActionItem} */ item) => {
    change(() => actions.push(item));
    element.lastElementChild?.querySelector("input")?.focus();
  };
  draw();
  return {
    element,
    addButton: button([icon("add"), t("Add an action")], () => chooseAction(ruleId, add), { class: "plain" }),
  };
}
