// Text that users copy, and payloads.

import { h, replace } from "../core/dom.js";
import { bytes, indentJSON } from "../core/format.js";
import { t } from "../core/i18n.js";
import { button, choice } from "./form.js";
import { icon } from "./icon.js";
import { toast } from "./states.js";

const MAX_SHOWN_BYTES = 64 * 1024;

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
export function codeBlock(text) {
  return h(
    "div",
    { class: "code" },
    preformatted(text),
    button(icon("copy"), () => copy(text), { class: "plain", "aria-label": t("Copy"), title: t("Copy") }),
  );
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

/** @param {Uint8Array} data */
function hexDump(data) {
  const lines = [];
  for (let offset = 0; offset < data.length; offset += 16) {
    const line = [...data.subarray(offset, offset + 16)];
    const digits = line.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const text = line.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${offset.toString(16).padStart(6, "0")}  ${digits.padEnd(47)}  ${text}`);
  }
  return lines.join("\n");
}

/**
 * A payload as JSON, text or hex.
 * @param {string} payload
 * @param {string | undefined} encoding `base64`, or else it is text
 */
export function payloadViewer(payload, encoding) {
  const isBinary = encoding === "base64";
  const data = isBinary
    ? Uint8Array.from(atob(payload), (byte) => byte.charCodeAt(0))
    : new TextEncoder().encode(payload);
  const shown = data.subarray(0, MAX_SHOWN_BYTES);
  const text = new TextDecoder().decode(shown);
  const isJSON = !isBinary && indentJSON(text) !== null;
  const output = preformatted("");
  const show = (/** @type {string} */ view) => {
    output.classList.toggle("hex", view === "hex");
    replace(output, view === "hex" ? hexDump(shown) : view === "json" ? highlightedJSON(text) : text);
  };
  const first = isJSON ? "json" : isBinary ? "hex" : "text";
  show(first);
  const size = bytes(data.length);
  return h(
    "div",
    { class: "stack tight" },
    h(
      "div",
      { class: "row between" },
      choice(t("View"), { ...(isJSON && { json: "JSON" }), text: t("Text"), hex: "Hex" }, first, show),
      h(
        "small",
        { class: "muted" },
        shown.length < data.length ? t("Truncated: {shown} of {size}", { shown: bytes(shown.length), size }) : size,
      ),
    ),
    output,
  );
}
