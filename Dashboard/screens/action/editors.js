// The forms of named actions, sources, inline actions and archives. An object without a name is a new one.

import { session } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { draftOf } from "../../core/drafts.js";
import { t } from "../../core/i18n.js";
import { indexOfInline, keyOf, listObjects, shortFormSink, write } from "../../core/objects.js";
import { href, reopen } from "../../core/router.js";
import { DRAFT_NAME, change, checkEdits, draftControls } from "../../components/changes.js";
import { testedFields, withConnectionTest } from "../../components/connection-test.js";
import { checkbox, checkedForm, field, guardedSave, input, onEdit, select } from "../../components/form.js";
import { card, fold, padded } from "../../components/layout.js";
import { bound, groupFields, schemaFields } from "../../components/schema-form.js";
import { announce, notice } from "../../components/states.js";
import { isStream } from "../../components/streams.js";
import { itemFields } from "../rule/action-fields.js";

/** @typedef {{ forms: Forms, signal: AbortSignal }} Context */

/**
 * @param {StoredObject} object
 * @param {Draft & { value: { name?: string } }} draft its value has the name of a new object
 * @param {Child} fields
 * @param {(name: string) => { edits: Edit[], next?: string, content?: Child }} outcome `next` is the page to show
 *   afterwards, and `content` what the user must confirm
 * @param {AbortSignal} signal
 */
function settingsForm(object, draft, fields, outcome, signal) {
  const isEditable = !object.origin && session.isAdministrator;
  const { notice: restored, button: discard } = draftControls(draft);
  const currentName = () => object.name || draft.value.name || "";
  const check = async (/** @type {AbortSignal} */ run) =>
    (await checkEdits(outcome(currentName() || DRAFT_NAME).edits, run)).problems;
  const submit = () => {
    const name = currentName();
    const { edits, next, content } = outcome(name);
    const done = () => {
      draft.discard();
      reopen(next);
      announce(t("Saved."));
    };
    return change({ title: t("Save {name}", { name }), verb: t("Save"), edits, content, done });
  };
  const element = checkedForm(
    { submit, check, signal },
    h("fieldset", { class: "stack", disabled: !isEditable }, fields),
    h(
      "div",
      { class: "row end" },
      isEditable && [discard, guardedSave(h("button", { class: "primary" }, t("Save")), signal)],
    ),
  );
  onEdit(element, draft.keep);
  return [restored, card("", null, padded(element))];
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
 * @param {ObjectKey} key
 * @param {Definition} definition
 * @param {StoredObject} base
 * @returns {Edit}
 */
function saving(key, definition, base) {
  return { verb: base.name ? "update" : "create", key, definition, base };
}

/**
 * @param {FormKey} key
 * @param {Definition} definition the archive's
 * @param {boolean} isTestable a draft cannot use the connectors of files
 */
function uploadFold(key, definition, isTestable) {
  const fields = groupFields(key, definition);
  const draft = () => ({ key: keyOf("archive", DRAFT_NAME), definition: { upload: definition.upload ?? {} } });
  const element = fold(t("Upload to S3"), isTestable ? testedFields(fields, draft) : fields);
  element.open = !!definition.upload;
  return element;
}

/**
 * A stream without limits is written as `true`.
 * @param {FormKey} key
 * @param {Definition} definition the archive's
 */
function streamFields(key, definition) {
  const own = { stream: typeof definition.stream === "object" ? definition.stream : undefined };
  const { control, element } = checkbox(t("Let clients subscribe to it as a stream"), isStream(definition));
  const limits = h("div", { hidden: !control.checked }, groupFields(key, own));
  const oninput = () => {
    limits.hidden = !control.checked;
    write(definition, ["stream"], control.checked ? (own.stream ?? true) : "");
  };
  const warning = t("A client that may subscribe to a topic can then read that topic's past messages too.");
  return h("div", { class: "stack tight", oninput }, element, h("small", { class: "muted" }, warning), limits);
}

/**
 * @param {StoredObject} archive
 * @param {Context} context
 */
export function archiveEditor(archive, { forms, signal }) {
  const start = { name: archive.name, definition: archive.definition };
  const draft = draftOf(archive, start, archive.name ? "" : location.hash);
  const { value } = draft;
  // With a path, it writes plain files.
  const type = value.definition.path ? "file" : "archive";
  const keys = type === "file" ? [forms.archive[0], ...forms["inline:file"]] : forms.archive;
  const outcome = (/** @type {string} */ name) => ({
    edits: [saving(keyOf("archive", name), value.definition, draft.base)],
    next: archive.name ? undefined : href("actions", shortFormSink("archive", name, type)),
  });
  const [stream, upload] = ["stream", "upload"].map((wanted) => keys.find(({ name }) => name === wanted));
  const fields = [
    nameField(archive, value),
    schemaFields(keys, value.definition, ["name", "enable", "stream", "upload"]),
    stream && streamFields(stream, value.definition),
    upload && uploadFold(upload, value.definition, !archive.origin),
  ];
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
  const draft = draftOf(rule, items[index], `action ${position}`);
  const actions = items.map((item, place) => (place === index ? draft.value : item));
  const outcome = () => ({
    edits: [saving(keyOf("rule", rule.name), { ...rule.definition, actions }, draft.base)],
  });
  const { fields } = itemFields(actions, index, { forms, ruleId: rule.name, isEditable: !rule.origin });
  return settingsForm(rule, draft, fields, outcome, signal);
}

/**
 * Chooses an action's connector, edits it and tests it.
 * @param {string} type
 * @param {{ action: Definition, connector: Definition, connectorRevision?: string }} value
 * @param {StoredObject[]} connectors
 * @param {FormKey[]} keys
 */
function connectorFields(type, value, connectors, keys) {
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
  const hint = t("The server. A change of its settings applies to all actions and sources that use it.");
  const draft = () => ({ key: keyOf("connector", chosen.value || "new", type), definition: value.connector });
  return withConnectionTest(type, [field(t("Connector"), chosen, hint), fields], draft);
}

/**
 * @param {StoredObject} action or a source, which has a connector in the same way
 * @param {Context} context
 */
export async function namedEditor(action, { forms, signal }) {
  const { kind, type } = action;
  const connectorKeys = forms[`connector:${type}`];
  const all = connectorKeys ? await listObjects(["connector", "action", "source"], signal) : [];
  // An action of the API cannot use the connectors of files.
  const connectors = all.filter(
    (other) => other.kind === "connector" && other.type === type && !other.origin === !action.origin,
  );
  const connectorOf = (/** @type {Definition} */ definition) =>
    connectors.find(({ name }) => name === definition.connector);
  const own = connectorOf(action.definition);
  const start = {
    name: action.name,
    action: action.definition,
    connector: own?.definition ?? {},
    connectorRevision: own?.revision,
  };
  const draft = draftOf(action, start);
  const { value } = draft;

  /**
   * @param {string} [name] the action's, which a new connector gets too
   * @returns {Edit[]}
   */
  function connectorEdits(name = value.name) {
    const used = connectorOf(value.action);
    if (!connectorKeys || JSON.stringify(used?.definition) === JSON.stringify(value.connector)) return [];
    const key = keyOf("connector", used?.name ?? name, type);
    return [{ verb: used ? "update" : "create", key, definition: value.connector, revision: value.connectorRevision }];
  }

  /** The other users of a connector that is about to change. */
  function sharingNotice() {
    const users = all.filter((other) => other.type === type && other.definition.connector === value.action.connector);
    const names = users
      .filter((other) => other.kind !== kind || other.name !== action.name)
      .map(({ name }) => name);
    const isChanged = connectorEdits().some(({ verb }) => verb === "update");
    return (
      isChanged &&
      names.length > 0 &&
      notice("warning", t("The connector changes for these too: {names}.", { names: names.join(", ") }))
    );
  }

  const outcome = (/** @type {string} */ name) => {
    const definition = connectorKeys ? { ...value.action, connector: value.action.connector ?? name } : value.action;
    return {
      edits: [...connectorEdits(name), saving(keyOf(kind, name, type), definition, draft.base)],
      content: sharingNotice(),
      next: action.name ? undefined : href(`${kind}s`, `${type}:${name}`),
    };
  };
  const fields = [
    nameField(action, value),
    connectorKeys && [
      connectorFields(type, value, connectors, connectorKeys),
      h("h2", {}, kind === "source" ? t("Source") : t("Action")),
    ],
    schemaFields(forms[`${kind}:${type}`], value.action, ["connector", "enable"]),
  ];
  return settingsForm(action, draft, fields, outcome, signal);
}
