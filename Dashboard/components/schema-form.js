// Forms that are generated from the node's declared keys. A field writes its key only when the user changes it.

import { h } from "../core/dom.js";
import { indentJSON } from "../core/format.js";
import { t } from "../core/i18n.js";
import { read, write } from "../core/objects.js";
import { field, input, passwordInput, select, textArea } from "./form.js";
import { fold } from "./layout.js";

/** @typedef {{ read: (value: any) => string, write: (text: string) => unknown }} Codec */
/** @typedef {{ parent: string[], prefix: string, omit: string[], isOpen: boolean, updates: (() => void)[] }} Place */

const lines = (/** @type {string} */ text) =>
  text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
const asJSON = (/** @type {unknown} */ value) =>
  typeof value === "object" ? JSON.stringify(value, null, 2) : String(value);

/**
 * An item of a list is one line. One that a line cannot hold as it is becomes a JSON string.
 * @param {unknown} item
 */
function lineOf(item) {
  const text = String(item);
  return !text || /^[\s"]|\s$|[\n\r]/.test(text) ? JSON.stringify(text) : text;
}

/** @param {string} line */
function itemOf(line) {
  return /^"(?:[^"\\\p{Cc}]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"$/u.test(line) ? JSON.parse(line) : line;
}

/** @type {Record<string, Codec>} by a key's kind */
export const CODECS = {
  text: { read: asJSON, write: (text) => text.trim() },
  verbatim: { read: asJSON, write: String },
  choice: { read: String, write: String },
  number: { read: String, write: (text) => (/^-?\d{1,15}(\.\d+)?$/.test(text.trim()) ? Number(text) : text.trim()) },
  boolean: { read: String, write: (text) => text && text === "true" },
  list: {
    read: (items) => [items].flat().map(lineOf).join("\n"),
    write: (text) => text.trim() && lines(text).map(itemOf),
  },
  map: {
    read: (map) =>
      Object.entries(map)
        .map(([name, value]) => `${name}: ${value}`)
        .join("\n"),
    write: (text) =>
      text.trim() &&
      Object.fromEntries(
        lines(text).map((line) => {
          const [name, ...value] = line.split(":");
          return [name.trim(), value.join(":").trim()];
        }),
      ),
  },
  // As a mapping, a body's values are escaped and keep their types.
  any: {
    read: asJSON,
    write: (text) => (/^[{[]/.test(indentJSON(text) ?? "") && !/\d{16}/.test(text) ? JSON.parse(text) : text),
  },
};

/**
 * @template {import("./form.js").Control} Control
 * @param {Control} control
 * @param {Definition} definition
 * @param {string[]} path
 * @param {Codec} codec
 */
export function bound(control, definition, path, codec = CODECS.text) {
  const value = read(definition, path);
  if (value != null) control.value = codec.read(value);
  control.oninput = () => write(definition, path, codec.write(control.value));
  return control;
}

/**
 * Where a definition has a key: under its name or an alias, and for an inline action also in `parameters`.
 * @param {Definition} definition
 * @param {string[]} parent
 * @param {{ name: string, aliases?: string[] }} key
 */
export function locate(definition, parent, { name, aliases = [] }) {
  const places = [name, ...aliases].map((spelling) => [...parent, spelling]);
  if (!parent.length) places.push(["parameters", name]);
  return places.find((path) => read(definition, path) != null) ?? places[0];
}

/**
 * @param {FormKey} key
 * @param {unknown} value
 * @returns {[import("./form.js").Control, Codec]}
 */
function controlFor(key, value) {
  const { kind, choices = ["true", "false"], default: preset = "", required, secret, multiline } = key;
  const attributes = { class: "mono", placeholder: preset };
  if (kind === "boolean" || kind === "choice") {
    // A stored value may be spelled otherwise, or be a reference.
    const words = [...new Set([...choices, ...(value == null ? [] : [String(value)])])];
    const unset = preset ? t("Default: {value}", { value: preset }) : required ? t("Choose") : t("Default");
    return [select([["", unset], ...words.map((word) => [word, word])], null), CODECS[kind]];
  }
  if (secret) return [passwordInput(attributes), CODECS.verbatim];
  const rows = multiline ? 4 : 2;
  if (kind === "list") return [textArea("", { rows, placeholder: t("One per line") }), CODECS.list];
  if (kind === "map") return [textArea("", { rows: 2, placeholder: t("name: value, one per line") }), CODECS.map];
  if (kind === "any" || kind === "group" || (value && typeof value === "object"))
    return [textArea("", { rows: 2 }), CODECS.any];
  if (multiline) return [textArea("", { rows, placeholder: preset }), CODECS.verbatim];
  return [input(attributes), CODECS[kind]];
}

/**
 * @param {string} doc with code between backticks
 * @param {boolean} [isRequired]
 */
function hint(doc, isRequired) {
  const parts = doc.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));
  return [isRequired && h("strong", {}, t("Required."), " "), h("span", { lang: "en" }, parts)];
}

/**
 * Shows a field only while another key's choice makes it apply. A written value stays until that choice changes.
 * @param {HTMLElement} element
 * @param {() => boolean} applies
 * @param {boolean} isWritten
 * @param {(applies: boolean) => void} store puts the field's value into the definition, or takes it out
 * @returns {() => void} to be called after each edit
 */
function followChoice(element, applies, isWritten, store) {
  let applied = applies();
  element.hidden = !applied && !isWritten;
  return () => {
    if (applied === applies()) return;
    applied = !applied;
    element.hidden = !applied;
    store(applied);
  };
}

/**
 * @param {FormKey[]} keys
 * @param {Definition} definition
 * @param {Place} place
 * @returns {Child}
 */
function section(keys, definition, place) {
  const { parent, prefix, omit, isOpen } = place;
  /** @type {[Child[], Child[]]} */
  const [plain, groups] = [[], []];
  for (const key of keys) {
    const [path, label] = [locate(definition, parent, key), prefix + key.name];
    const value = read(definition, path);
    if (omit.includes(label)) continue;
    // A group may be written as its shorthand.
    if (key.fields && (value == null || (typeof value === "object" && !Array.isArray(value)))) {
      const members = section(key.fields, definition, { ...place, parent: path, prefix: `${label}.` });
      groups.push(
        isOpen
          ? members
          : fold(h("span", { class: "mono" }, label), h("small", { class: "muted" }, hint(key.doc)), members),
      );
      continue;
    }
    const [control, codec] = controlFor(key, value);
    const element = field(label, bound(control, definition, path, codec), hint(key.doc, key.required));
    plain.push(element);
    const { only } = key;
    if (!only) continue;
    const applies = () => {
      const chosen = read(definition, locate(definition, parent, { name: only.key })) ?? only.default;
      return chosen == null || only.values.includes(String(chosen).toLowerCase());
    };
    const store = (/** @type {boolean} */ isOn) => write(definition, path, isOn ? codec.write(control.value) : "");
    place.updates.push(followChoice(element, applies, value != null, store));
  }
  return [
    plain.length > 0 && h("div", { class: "fields keys" }, plain),
    isOpen ? groups : groups.length > 0 && h("div", { class: "folds" }, groups),
  ];
}

/**
 * Fields that edit a definition in place, with each group in a fold. They are labelled with the keys of rule files.
 * @param {FormKey[]} keys
 * @param {Definition} definition
 * @param {string[]} omit keys such as `retry.max`, for which the caller has its own fields
 * @param {(() => void)[]} updates gets what must be called after each edit
 */
export function foldedFields(keys, definition, omit, updates = []) {
  return section(keys, definition, { parent: [], prefix: "", omit, isOpen: false, updates });
}

/**
 * The main keys, and a fold with all others.
 * @param {FormKey[]} keys
 * @param {Definition} definition
 * @param {string[]} omit
 */
export function schemaFields(keys, definition, omit = []) {
  const [main, rest] = [keys.filter((key) => key.main), keys.filter((key) => !key.main)];
  main.sort((one, other) => Number(!!other.required) - Number(!!one.required));
  /** @type {(() => void)[]} */
  const updates = [];
  return h(
    "div",
    { class: "stack", oninput: () => updates.forEach((update) => update()) },
    section(main, definition, { parent: [], prefix: "", omit, isOpen: true, updates }),
    rest.length > 0 && fold(t("All options"), foldedFields(rest, definition, omit, updates)),
  );
}
