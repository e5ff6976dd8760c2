// Forms that are generated from the node's declared keys. A field writes its key only when the user changes it.

import { h } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { read, write } from "../core/objects.js";
import { field } from "./form.js";
import { CODECS, controlFor } from "./key-controls.js";
import { textsOf } from "./key-texts.js";
import { fold } from "./layout.js";

/** @typedef {import("./key-controls.js").Codec} Codec */
/** @typedef {{ parent: string[], prefix: string, omit: string[], isOpen: boolean, updates: (() => void)[] }} Place */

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
  control.oninput = () => {
    control.setCustomValidity(codec.problem?.(control.value) ?? "");
    write(definition, path, codec.write(control.value));
  };
  control.dataset.path = path.join(".");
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
 * @param {string[]} path
 * @param {Child} label
 * @param {Child[]} content
 */
function groupFold(path, label, ...content) {
  const element = fold(h("span", {}, label), content);
  element.dataset.path = path.join(".");
  return element;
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
    const [path, name] = [locate(definition, parent, key), prefix + key.name];
    const value = read(definition, path);
    if (omit.includes(name)) continue;
    const { label, hint } = textsOf(key, name);
    // A group may be written as its shorthand.
    if (key.fields && (value == null || (typeof value === "object" && !Array.isArray(value)))) {
      const members = section(key.fields, definition, { ...place, parent: path, prefix: `${name}.` });
      groups.push(isOpen ? members : groupFold(path, label, h("small", { class: "muted" }, hint), members));
      continue;
    }
    const [control, codec] = controlFor(key, value);
    control.dataset.key = name;
    const element = field(label, bound(control, definition, path, codec), hint);
    plain.push(element);
    const { only } = key;
    if (!only) continue;
    const applies = () => {
      const chosen = read(definition, locate(definition, parent, { name: only.key })) ?? only.default;
      return chosen == null || only.values.includes(String(chosen).toLowerCase());
    };
    const store = (/** @type {boolean} */ isOn) => {
      // The problem of a hidden control must not prevent saving.
      control.disabled = !isOn;
      write(definition, path, isOn ? codec.write(control.value) : "");
    };
    place.updates.push(followChoice(element, applies, value != null, store));
  }
  return [
    plain.length > 0 && h("div", { class: "fields keys" }, plain),
    isOpen ? groups : groups.length > 0 && h("div", { class: "folds" }, groups),
  ];
}

/**
 * Fields that edit a definition in place, with each group in a fold.
 * @param {FormKey[]} keys
 * @param {Definition} definition
 * @param {string[]} omit keys such as `retry.max`, for which the caller has its own fields
 * @param {(() => void)[]} updates gets what must be called after each edit
 */
export function foldedFields(keys, definition, omit, updates = []) {
  return section(keys, definition, { parent: [], prefix: "", omit, isOpen: false, updates });
}

/**
 * The fields of one group, the required ones first.
 * @param {FormKey} group
 * @param {Definition} definition which has the group
 */
export function groupFields({ name, fields = [] }, definition) {
  const place = { parent: [name], prefix: `${name}.`, omit: [], isOpen: true, updates: [] };
  return section(inFillingOrder(fields), definition, place);
}

/**
 * The server and its login, and then what is sent to it. In each part, the required keys are first.
 * @param {FormKey[]} keys
 */
function inFillingOrder(keys) {
  const rank = (/** @type {FormKey} */ key) => (key.isOfServer ? 0 : 2) + (key.required ? 0 : 1);
  return [...keys].sort((one, other) => rank(one) - rank(other));
}

/**
 * The main keys, and a fold with all others.
 * @param {FormKey[]} keys
 * @param {Definition} definition
 * @param {string[]} omit
 */
export function schemaFields(keys, definition, omit = []) {
  const [main, rest] = [keys.filter((key) => key.main), keys.filter((key) => !key.main)];
  /** @type {(() => void)[]} */
  const updates = [];
  return h(
    "div",
    { class: "stack", oninput: () => updates.forEach((update) => update()) },
    section(inFillingOrder(main), definition, { parent: [], prefix: "", omit, isOpen: true, updates }),
    rest.length > 0 && fold(t("All options"), foldedFields(rest, definition, omit, updates)),
  );
}
