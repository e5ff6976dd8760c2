// The forms of named actions, inline actions and archives. An object without a name is a new one.

import { session } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { draftOf } from "../../core/drafts.js";
import { t } from "../../core/i18n.js";
import { indexOfInline, keyOf, listObjects, shortFormSink } from "../../core/objects.js";
import { href, reopen } from "../../core/router.js";
import { change, draftControls } from "../../components/changes.js";
import { field, form, guardedSave, input, onEdit, select } from "../../components/form.js";
import { card, padded } from "../../components/layout.js";
import { bound, schemaFields } from "../../components/schema-form.js";
import { announce } from "../../components/states.js";
import { itemFields } from "../rule/action-fields.js";

/** @typedef {{ forms: Forms, signal: AbortSignal }} Context */

/**
 * @param {StoredObject} object
 * @param {Draft} draft
 * @param {Child} fields
 * @param {() => { edits: Edit[], name: string, next?: string }} outcome `next` is the page to show afterwards
 * @param {AbortSignal} signal
 */
function settingsForm(object, draft, fields, outcome, signal) {
  const isEditable = !object.origin && session.isAdministrator;
  const { notice, button: discard } = draftControls(draft);
  const save = () => {
    const { edits, name, next } = outcome();
    const done = () => {
      draft.discard();
      reopen(next);
      announce(t("Saved."));
    };
    return change({ title: t("Save {name}", { name }), verb: t("Save"), edits, done });
  };
  const element = form(
    save,
    h("fieldset", { class: "stack", disabled: !isEditable }, fields),
    h(
      "div",
      { class: "row end" },
      isEditable && [discard, guardedSave(h("button", { class: "primary" }, t("Save")), signal)],
    ),
  );
  onEdit(element, draft.keep);
  return [notice, card("", null, padded(element))];
}

/**
 * @param {StoredObject} object
 * @param {{ name: string }} value
 */
function nameField(object, value) {
  return (
    !object.name && field(t("Name"), bound(input({ required: true }), value, ["name"]), t("Letters, digits, - and _."))
  );
}

/**
 * @param {StoredObject} object
 * @param {ObjectKey} key
 * @param {Definition} definition
 * @param {string | undefined} revision
 * @returns {Edit}
 */
function saving(object, key, definition, revision) {
  return { verb: object.name ? "update" : "create", key, definition, revision };
}

/**
 * @param {StoredObject} archive
 * @param {Context} context
 */
export function archiveEditor(archive, { forms, signal }) {
  const start = { name: archive.name, definition: archive.definition };
  const draft = draftOf(`archive:${archive.name || location.hash}`, start, archive.revision);
  const { value } = draft;
  // With a path, it writes plain files.
  const type = value.definition.path ? "file" : "archive";
  const keys = type === "file" ? [forms.archive[0], ...forms["inline:file"]] : forms.archive;
  const outcome = () => ({
    edits: [saving(archive, keyOf("archive", value.name), value.definition, draft.revision)],
    name: value.name,
    next: archive.name ? undefined : href("actions", shortFormSink("archive", value.name, type)),
  });
  const fields = [nameField(archive, value), schemaFields(keys, value.definition, ["name", "enable"])];
  return settingsForm(archive, draft, fields, outcome, signal);
}

/**
 * @param {StoredObject} rule
 * @param {number} position
 * @param {Context} context
 */
export function inlineEditor(rule, position, { forms, signal }) {
  const items = [rule.definition.actions].flat();
  const index = indexOfInline(items, position);
  const draft = draftOf(`inline:${rule.name}:${position}`, items[index], rule.revision);
  const outcome = () => {
    const actions = items.map((item, place) => (place === index ? draft.value : item));
    return {
      edits: [saving(rule, keyOf("rule", rule.name), { ...rule.definition, actions }, draft.revision)],
      name: rule.name,
    };
  };
  return settingsForm(rule, draft, itemFields(draft.value, forms).fields, outcome, signal);
}

/**
 * Chooses an action's connector, and edits it.
 * @param {{ action: Definition, connector: Definition, connectorRevision?: string }} value
 * @param {StoredObject[]} connectors
 * @param {FormKey[]} keys
 */
function connectorFields(value, connectors, keys) {
  const fields = h("div", { class: "stack" }, schemaFields(keys, value.connector));
  const chosen = select(
    [["", t("A new connector")], ...connectors.map(({ name }) => [name, name])],
    value.action.connector ?? "",
  );
  chosen.oninput = () => {
    const found = connectors.find(({ name }) => name === chosen.value);
    value.action.connector = found?.name;
    Object.assign(value, { connector: structuredClone(found?.definition ?? {}), connectorRevision: found?.revision });
    replace(fields, schemaFields(keys, value.connector));
  };
  return [
    field(t("Connector"), chosen, t("The server. A change of its settings applies to all actions that use it.")),
    fields,
    h("h2", {}, t("Action")),
  ];
}

/**
 * @param {StoredObject} action
 * @param {Context} context
 */
export async function namedEditor(action, { forms, signal }) {
  const { type } = action;
  const connectorKeys = forms[`connector:${type}`];
  const all = connectorKeys ? await listObjects(["connector"], signal) : [];
  // An action of the API cannot use the connectors of files.
  const connectors = all.filter((other) => other.type === type && !other.origin === !action.origin);
  const connectorOf = (/** @type {Definition} */ definition) =>
    connectors.find(({ name }) => name === definition.connector);
  const own = connectorOf(action.definition);
  const start = {
    name: action.name,
    action: action.definition,
    connector: own?.definition ?? {},
    connectorRevision: own?.revision,
  };
  const draft = draftOf(`action:${type}:${action.name}`, start, action.revision);
  const { value } = draft;

  /** @returns {Edit[]} */
  function connectorEdits() {
    const used = connectorOf(value.action);
    if (!connectorKeys || JSON.stringify(used?.definition) === JSON.stringify(value.connector)) return [];
    const key = keyOf("connector", used?.name ?? value.name, type);
    return [{ verb: used ? "update" : "create", key, definition: value.connector, revision: value.connectorRevision }];
  }

  const outcome = () => {
    const definition = connectorKeys
      ? { ...value.action, connector: value.action.connector ?? value.name }
      : value.action;
    return {
      edits: [...connectorEdits(), saving(action, keyOf("action", value.name, type), definition, draft.revision)],
      name: value.name,
      next: action.name ? undefined : href("actions", `${type}:${value.name}`),
    };
  };
  const fields = [
    nameField(action, value),
    connectorKeys && connectorFields(value, connectors, connectorKeys),
    schemaFields(forms[`action:${type}`], value.action, ["connector", "enable"]),
  ];
  return settingsForm(action, draft, fields, outcome, signal);
}
