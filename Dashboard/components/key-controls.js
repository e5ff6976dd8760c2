// The control for each kind of declared key, and how its text becomes a value.

import { listText, mappingText, parseList, parseMapping } from "../core/collections.js";
import { indentJSON } from "../core/format.js";
import { t } from "../core/i18n.js";
import { input, passwordInput, select, textArea } from "./form.js";

/**
 * @typedef {object} Codec
 * @property {(value: any) => string} read
 * @property {(text: string) => unknown} write
 * @property {(text: string) => string} [problem] why the text cannot be saved; empty if it can
 */

const asJSON = (/** @type {unknown} */ value) =>
  typeof value === "object" ? JSON.stringify(value, null, 2) : String(value);

/** @type {Record<string, Codec>} by a key's kind */
export const CODECS = {
  text: { read: asJSON, write: (text) => text.trim() },
  verbatim: { read: asJSON, write: String },
  choice: { read: String, write: String },
  number: { read: String, write: (text) => (/^-?\d{1,15}(\.\d+)?$/.test(text.trim()) ? Number(text) : text.trim()) },
  boolean: { read: String, write: (text) => text && text === "true" },
  // A malformed text is kept as it is, for the draft.
  list: {
    read: (items) => listText([items].flat()),
    write: (text) => text.trim() && (parseList(text) ?? text),
    problem: (text) => (parseList(text) ? "" : t("Write one item per line, or a flat list such as [a, b].")),
  },
  map: {
    read: (map) => (typeof map === "object" ? mappingText(map) : String(map)),
    write: (text) => text.trim() && (parseMapping(text) ?? text),
    problem: (text) =>
      parseMapping(text) ? "" : t("Write one name: value per line, or a flat JSON object, with each name once."),
  },
  // As a mapping, a body's values are escaped and keep their types.
  any: {
    read: asJSON,
    write: (text) => (/^[{[]/.test(indentJSON(text) ?? "") && !/\d{16}/.test(text) ? JSON.parse(text) : text),
  },
};

/**
 * Typing replaces the mask of a stored secret, since a part of a mask means nothing. A reference is readable.
 * @param {import("../core/dom.js").Attributes} attributes
 * @param {unknown} value
 */
function secretInput(attributes, value) {
  const typeFor = (/** @type {unknown} */ text) => (/^\$\{(secret|env|file):/.test(String(text)) ? "text" : "password");
  const control = passwordInput({ ...attributes, type: typeFor(value) });
  control.addEventListener("input", () => (control.type = typeFor(control.value)));
  control.onfocus = control.onclick = () => control.value === "******" && control.select();
  return control;
}

/**
 * It starts with the prefix, and puts it back in front of a relative path.
 * @param {string} prefix
 * @returns {[HTMLInputElement, Codec]}
 */
function prefixedInput(prefix) {
  const complete = (/** @type {string} */ text) =>
    text.startsWith(prefix) || text.startsWith("/") ? text : prefix + text;
  const control = input({ class: "mono", value: prefix });
  control.onchange = () => (control.value = complete(control.value.trim()));
  control.onfocus = () => control.value === prefix && control.setSelectionRange(prefix.length, prefix.length);
  return [control, { read: String, write: (text) => (prefix.startsWith(text.trim()) ? "" : complete(text.trim())) }];
}

/** @param {string} choice */
function wordOf(choice) {
  return choice === "true" ? t("Yes") : choice === "false" ? t("No") : choice;
}

/**
 * @param {FormKey} key
 * @param {unknown} value
 * @returns {[import("./form.js").Control, Codec]}
 */
export function controlFor(key, value) {
  const { kind, choices = ["true", "false"], default: preset = "", required, secret, multiline } = key;
  const attributes = { class: "mono", placeholder: preset };
  if (kind === "boolean" || kind === "choice") {
    // A stored value may be spelled otherwise, or be a reference.
    const words = [...new Set([...choices, ...(value == null ? [] : [String(value)])])];
    const unset = preset ? t("Default: {value}", { value: wordOf(preset) }) : required ? t("Choose") : t("Default");
    return [select([["", unset], ...words.map((word) => [word, wordOf(word)])], null), CODECS[kind]];
  }
  if (secret) return [secretInput(attributes, value), CODECS.verbatim];
  if (key.prefix && String(value ?? key.prefix).startsWith(key.prefix)) return prefixedInput(key.prefix);
  const rows = multiline ? 4 : 2;
  if (kind === "list") return [textArea("", { rows }), CODECS.list];
  if (kind === "map") return [textArea("", { rows: 2, placeholder: t("name: value, one per line") }), CODECS.map];
  if (kind === "any" || kind === "group" || (value && typeof value === "object"))
    return [textArea("", { rows: 2 }), CODECS.any];
  if (multiline) return [textArea("", { rows, placeholder: preset }), CODECS.verbatim];
  return [input(attributes), CODECS[kind]];
}
