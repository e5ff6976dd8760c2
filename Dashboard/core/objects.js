// Rules, actions, connectors, webhooks and archives as they are written.

import { findType, loadActionTypes } from "./action-types.js";
import { get, operate } from "./api.js";

/**
 * @param {string} kind
 * @param {string} name
 * @returns {ObjectKey}
 */
export function keyOf(kind, name, type = "") {
  return { kind, type, name };
}

/**
 * @param {ObjectKey} key
 * @param {AbortSignal} [signal]
 * @returns {Promise<StoredObject>}
 */
export function loadObject({ kind, type, name }, signal) {
  return operate("objects.show", { kind, type, name }, signal);
}

/**
 * @param {string[]} kinds
 * @param {AbortSignal} [signal]
 * @returns {Promise<StoredObject[]>}
 */
export function listObjects(kinds, signal) {
  return operate("objects.list", { kinds }, signal);
}

/**
 * @param {FormKey[]} keys
 * @param {FormKey[]} connector the keys of the connector that an inline action includes
 * @returns {FormKey[]}
 */
function annotated(keys, connector = []) {
  const names = connector.flatMap((key) => (key.name === "parameters" && key.fields) || key).map(({ name }) => name);
  return keys.map((key) => ({
    ...key,
    isOfServer: names.includes(key.name),
    takesStoredSecret: key.secret,
    fields: key.fields && annotated(key.fields),
  }));
}

/**
 * Loads the types of actions too.
 * @param {AbortSignal} signal
 * @returns {Promise<Forms>}
 */
export async function loadForms(signal) {
  /** @type {[Forms, void]} */
  const [forms] = await Promise.all([get("rule_forms", {}, signal), loadActionTypes(signal)]);
  const connectorOf = (/** @type {string} */ name) =>
    name.startsWith("inline:") ? forms[name.replace("inline:", "connector:")] : undefined;
  return Object.fromEntries(Object.entries(forms).map(([name, keys]) => [name, annotated(keys, connectorOf(name))]));
}

/**
 * The object that defines a sink.
 * @param {string} id the sink's
 * @returns {{ key: ObjectKey, position?: number }} for an inline action its rule, and its number among the rule's own actions
 */
export function ownerOf(id) {
  const [, type = "", name = id, position] = /^(\w+):([^~]*)(?:~(\d+))?/.exec(id) ?? [];
  const [, shortForm, suffix] = /^(.*)_(WH|AR)_D$/.exec(name) ?? [];
  if (!position) return { key: keyOf("action", name, type) };
  if (suffix) return { key: keyOf(suffix === "WH" ? "webhook" : "archive", shortForm) };
  return { key: keyOf("rule", name), position: Number(position) };
}

/**
 * @param {string} kind `webhook` or `archive`
 * @param {string} name
 */
export function shortFormSink(kind, name, type = kind === "webhook" ? "http" : "archive") {
  return `${type}:${name}_${kind === "webhook" ? "WH" : "AR"}_D~1`;
}

/**
 * The id of the named action that an entry of a rule's `actions` refers to.
 * @param {ActionItem} item
 * @returns {string | undefined}
 */
export function referenceOf(item) {
  const id = typeof item === "string" ? item : item.use;
  return id?.replace(/^\w+/, (/** @type {string} */ type) => findType(type)?.name ?? type);
}

/**
 * The key under which an entry of a rule's `actions` defines an inline action, and that action's type.
 * @param {Definition} item
 * @param {Forms} forms
 */
export function inlineFormOf(item, forms) {
  const found = Object.keys(item).map((key) => ({ key, type: findType(key)?.name ?? key }));
  return found.find(({ type }) => forms[`inline:${type}`]);
}

/**
 * @param {ActionItem[]} items
 * @param {number} position from 1, without the references
 */
export function indexOfInline(items, position) {
  return items.flatMap((item, index) => (referenceOf(item) ? [] : [index]))[position - 1];
}

/**
 * @param {Definition} definition
 * @param {string[]} path
 */
export function read(definition, path) {
  return path.reduce((parent, key) => parent?.[key], definition);
}

/**
 * Sets a key such as `retry.max`. An empty text removes it, and a parent that becomes empty.
 * @param {Definition} definition
 * @param {string[]} path
 * @param {unknown} value
 */
export function write(definition, [key, ...rest], value) {
  let result = value;
  if (rest.length) {
    const parent = typeof definition[key] === "object" ? { ...definition[key] } : {};
    write(parent, rest, value);
    result = Object.keys(parent).length ? parent : "";
  }
  if (result === "") delete definition[key];
  else definition[key] = result;
}
