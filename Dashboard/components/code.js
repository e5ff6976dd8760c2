// Text that users copy.

import { h } from "../core/dom.js";
import { indentJSON } from "../core/format.js";
import { t } from "../core/i18n.js";
import { button } from "./form.js";
import { icon } from "./icon.js";
import { toast } from "./states.js";

export const MAX_SHOWN_BYTES = 64 * 1024;

/**
 * The clipboard API needs HTTPS or localhost, and many dashboards have neither.
 * @param {string} text
 */
export async function copy(text) {
  if (navigator.clipboard) await navigator.clipboard.writeText(text);
  else {
    const area = h("textarea", { class: "hidden-label" }, text);
    (document.querySelector("dialog[open]") ?? document.body).append(area);
    area.select();
    const isCopied = document.execCommand("copy");
    area.remove();
    if (!isCopied) throw new Error(t("The browser refused to copy. Select the text and copy it."));
  }
  toast("good", t("Copied."));
}

/** @param {Child} content */
export function preformatted(content) {
  return h("pre", { tabindex: 0 }, content);
}

/** @param {string} text */
function copyButton(text) {
  return button(icon("copy"), () => copy(text), { class: "plain", "aria-label": t("Copy"), title: t("Copy") });
}

/** @param {string} text */
export function codeBlock(text) {
  return h("div", { class: "code" }, preformatted(text), copyButton(text));
}

/**
 * A short text with a button that copies it.
 * @param {string} text
 * @param {Child} view
 */
export function copyable(text, view = h("code", { class: "wrap" }, text)) {
  return h("span", { class: "copyable" }, view, copyButton(text));
}

/**
 * Colours indented JSON; other text stays as it is.
 * @param {string} text
 */
export function highlightedJSON(text) {
  const indented = text.length <= MAX_SHOWN_BYTES && indentJSON(text);
  if (!indented) return text;
  return indented.split(/("(?:[^"\\]|\\.)*":?|-?\d[\d.eE+-]*|true|false|null)/).map((token, index) => {
    const kind = token.endsWith(":") ? "key" : token.startsWith('"') ? "string" : "literal";
    return index % 2 ? h("span", { class: `token-${kind}` }, token) : token;
  });
}
