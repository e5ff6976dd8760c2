// Edits a rule's actions. Keys that have no field here stay as they are.

import { get } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { openDialog } from "../../components/dialog.js";
import { button, field, input, select, textArea } from "../../components/form.js";
import { icon } from "../../components/icon.js";
import { sinkLink } from "../../components/links.js";
import { CODECS } from "../webhook/options.js";

/**
 * @template {import("../../components/form.js").Control} Control
 * @param {Control} control
 * @param {Definition} object
 * @param {string} key
 * @param {import("../webhook/options.js").Codec} codec
 */
function bound(control, object, key, codec = { read: String, write: String }) {
  control.value = codec.read(object[key] ?? "");
  control.oninput = () => Object.assign(object, { [key]: codec.write(control.value) || undefined });
  return control;
}

/**
 * @param {string | Definition} action
 * @returns {[string, Child]} its title and its fields
 */
function describe(action) {
  if (typeof action === "string") return [t("Action"), sinkLink(action, action)];
  if ("webhook" in action) {
    const [object, key] = typeof action.webhook === "string" ? [action, "webhook"] : [action.webhook, "url"];
    return [
      "Webhook",
      field("URL", bound(input({ class: "mono", placeholder: "http://127.0.0.1:5000/" }), object, key)),
    ];
  }
  const republish = action.function === "republish" ? action.args : action.republish;
  if (typeof republish === "object") {
    // A payload that is written as text stays text.
    const codec = typeof republish.payload === "object" ? CODECS.body : undefined;
    return [
      t("Republish"),
      [
        field(t("Topic"), bound(input({ class: "mono", placeholder: "alerts/${clientid}" }), republish, "topic")),
        field(t("Payload"), bound(textArea("", { rows: 2 }), republish, "payload", codec)),
      ],
    ];
  }
  if (action.function === "console")
    return [t("Console"), h("p", { class: "muted" }, t("Prints each row on the node."))];
  return [t("Action"), h("code", {}, JSON.stringify(action))];
}

/**
 * @param {(string | Definition)[]} written
 * @param {() => void} onChange called when an action is added or removed
 */
export function actionsEditor(written, onChange) {
  /** @type {(string | Definition)[]} */
  const actions = structuredClone(written);
  const element = h("div", { class: "action-list" });

  function draw() {
    replace(
      element,
      actions.map((action, index) => {
        const [title, fields] = describe(action);
        const remove = () => change(() => actions.splice(index, 1));
        return h(
          "div",
          { class: "padded stack tight" },
          h(
            "div",
            { class: "row between" },
            h("strong", {}, title),
            button(icon("close"), remove, { class: "plain", "aria-label": t("Remove action {n}", { n: index + 1 }) }),
          ),
          fields,
        );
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

  async function choose() {
    /** @type {Listing<Sink>} */
    const sinks = await get("sinks", { limit: 1000 });
    const named = sinks.data.filter(({ id }) => !id.includes("~"));
    const add = (/** @type {string | Definition} */ action) => {
      dialog.close();
      change(() => actions.push(action));
      element.lastElementChild?.querySelector("input")?.focus();
    };
    const existing = select(
      named.map(({ id }) => [id, id]),
      null,
    );
    const dialog = openDialog(t("Add an action"), [
      h(
        "div",
        { class: "row" },
        button("Webhook", () => add({ webhook: { url: "" } })),
        button(t("Republish"), () => add({ function: "republish", args: { topic: "", payload: "${.}" } })),
        button(t("Console"), () => add({ function: "console" })),
      ),
      named.length > 0 &&
        h(
          "div",
          { class: "row bottom" },
          field(t("Or an existing action"), existing),
          button(t("Use"), () => add(existing.value)),
        ),
    ]);
  }

  draw();
  return {
    element,
    value: () => actions,
    addButton: button([icon("add"), t("Add an action")], choose, { class: "plain" }),
  };
}
