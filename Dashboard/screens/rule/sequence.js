// The messages that follow the playground's input, for rules whose rows depend on earlier ones.

import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { button, field, input, onEdit } from "../../components/form.js";

const STEP_SECONDS = 10;

/**
 * @param {() => Sample} first
 * @param {() => void} onChange
 */
export function sequenceEditor(first, onChange) {
  /** @type {{ at: HTMLInputElement, clientid: HTMLInputElement, payload: HTMLInputElement }[]} */
  let messages = [];
  const list = h("div", { class: "stack" });

  function add() {
    const last = messages.at(-1);
    const text = (/** @type {"clientid" | "payload"} */ column) =>
      input({ class: "mono", value: last?.[column].value ?? String(first()[column] ?? "") });
    const at = input({ type: "number", min: 0, value: String(Number(last?.at.value ?? 0) + STEP_SECONDS) });
    const message = { at, clientid: text("clientid"), payload: text("payload") };
    const remove = () => {
      messages = messages.filter((other) => other !== message);
      row.remove();
      onChange();
    };
    const row = h(
      "div",
      { class: "stack tight", role: "group", "aria-label": t("Later message") },
      h(
        "div",
        { class: "fields" },
        field(t("Seconds after the first"), at),
        field(t("Client id"), message.clientid),
        field(t("Payload"), message.payload),
      ),
      h("div", { class: "row" }, button(t("Remove"), remove, { class: "plain" })),
    );
    messages.push(message);
    list.append(row);
    onChange();
  }

  onEdit(list, onChange);
  const value = () =>
    messages
      .slice().sort((one, other) => Number(one.at.value) - Number(other.at.value))
      .map(({ at, clientid, payload }) => ({
        at: `${Math.round(Number(at.value) * 1000)}ms`,
        clientid: clientid.value || undefined,
        ...(first().event_type === "message.publish" && { payload: payload.value }),
      }));
  return { element: [list, h("div", { class: "row" }, button(t("Add a later message"), add))], value };
}
