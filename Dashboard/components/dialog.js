import { h, uniqueId } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { button, form } from "./form.js";
import { icon } from "./icon.js";

/**
 * Opens a modal dialog. Escape closes it.
 * @param {string} title
 * @param {Child} content
 * @param {"" | "drawer"} style
 */
export function openDialog(title, content, style = "") {
  const id = uniqueId();
  const life = new AbortController();
  const element = h("dialog", { class: style, "aria-labelledby": id });
  const close = () => element.close();
  element.append(
    h(
      "div",
      { class: "card-header" },
      h("h2", { id }, title),
      button(icon("close"), close, { class: "plain", "aria-label": t("Close") }),
    ),
    h("div", { class: "padded stack" }, content),
  );
  element.addEventListener("close", () => {
    life.abort();
    element.remove();
  });
  document.body.append(element);
  element.showModal();
  /** @type {HTMLElement | null} */ (element.querySelector("form :is(input, textarea, select)"))?.focus();
  return { close, signal: life.signal };
}

/**
 * A dialog with a form. It closes when the action succeeds, and shows the error when it fails.
 * @param {{ title: string, content: Child, verb: string, isDestructive?: boolean, action: () => unknown }} options
 */
export function confirm({ title, content, verb, isDestructive, action }) {
  const submit = async () => {
    await action();
    dialog.close();
  };
  const dialog = openDialog(
    title,
    form(
      submit,
      content,
      h(
        "div",
        { class: "row end" },
        button(t("Cancel"), () => dialog.close()),
        h("button", { class: isDestructive ? "danger" : "primary" }, verb),
      ),
    ),
  );
  return dialog;
}
