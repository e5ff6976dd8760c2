// The form of an authenticator or an authorizer, which follows from the keys that the node declares for its type.

import { APIError, get, operate } from "../../../core/api.js";
import { h, replace } from "../../../core/dom.js";
import { t } from "../../../core/i18n.js";
import { confirm, openDialog } from "../../../components/dialog.js";
import { button, checkedForm, field, select } from "../../../components/form.js";
import { schemaFields } from "../../../components/schema-form.js";
import { announce } from "../../../components/states.js";
import { accessTest } from "../check.js";
import { loginTest } from "../login-test.js";
import { loadDefinition } from "./changes.js";
import { effectsOfAdding } from "./effects.js";
import { entryTitle, newDefinition } from "./types.js";

const LOOKUP_KEYS = ["query", "cmd", "password_hash_algorithm"];
const START_ERRORS = { query: /^query: /, cmd: /^cmd: /, rules: /^the access list: /, url: /over HTTP: the URL/ };

/**
 * The API takes a certificate or a key as PEM text, which has several lines.
 * @param {FormKey} key
 * @returns {FormKey}
 */
function takingPEM(key) {
  const multiline = key.multiline || /^(cacert|cert|key)file$/.test(key.name);
  return { ...key, multiline, fields: key.fields?.map(takingPEM) };
}

/**
 * The server's keys, then its query. The hash algorithm must fit the stored passwords, so it is never folded.
 * @param {ChainType} type
 * @param {Definition} definition
 */
function typeFields({ fields }, definition) {
  if (!fields.length) return h("p", { class: "muted" }, t("It has no settings."));
  const server = fields.filter(({ name }) => !LOOKUP_KEYS.includes(name)).map(takingPEM);
  const lookup = fields.filter(({ name }) => LOOKUP_KEYS.includes(name)).map((key) => ({ ...key, main: true }));
  return [schemaFields(server, definition), lookup.length > 0 && schemaFields(lookup, definition)];
}

/**
 * For `catch`: puts an error that only starting the entry finds beside its key.
 * @param {unknown} error
 * @returns {never}
 */
function withPath(error) {
  if (!(error instanceof APIError)) throw error;
  const { code, message } = error;
  const [key] = Object.entries(START_ERRORS).find(([, pattern]) => pattern.test(message)) ?? [];
  throw key ? Object.assign(error, { problems: [{ path: [key], code, message }] }) : error;
}

/**
 * @param {ChainKind} kind
 * @param {string | null} id null adds one
 * @param {string[]} taken the ids that exist; the API can have each type once
 * @param {() => void} refresh
 */
export async function editEntry(kind, id, taken, refresh) {
  /** @type {[Record<ChainKind, ChainType[]>, Definition | null]} */
  const [forms, stored] = await Promise.all([get("access_forms"), id === null ? null : loadDefinition(kind, id)]);
  const types = forms[kind].filter((type) => (id === null ? !taken.includes(type.id) : type.id === id));
  if (!types.length) throw new Error(t("Each type can be added once, and all are in use."));
  const entry = { kind, id: id ?? undefined };
  const chosen = select(types.map((type) => [type.id, entryTitle(type.id)]), null);
  const fields = h("div", { class: "stack chain-fields" });
  /** @type {Definition} */
  let definition = {};
  const showType = () => {
    definition = structuredClone(stored) ?? newDefinition(kind, chosen.value);
    replace(fields, typeFields(types[chosen.selectedIndex], definition));
  };
  chosen.oninput = showType;
  showType();

  // A disabled entry's keys are checked too, so that it can be enabled later.
  const check = async (/** @type {AbortSignal} */ signal) => {
    /** @type {{ problems: FieldProblem[] }} */
    const { problems } = await operate("chains.check", { entry, definition: { ...definition, enable: true } }, signal);
    // A rule list needs either of two keys.
    return problems.map(
      (each) => (definition.type === "file" && !each.path.length ? { ...each, path: ["rules"] } : each),
    );
  };
  const store = async () => {
    if (id !== null && JSON.stringify(await loadDefinition(kind, id)) !== JSON.stringify(stored))
      throw new Error(t("Someone else has changed it since you began. Copy your changes, then discard them."));
    await operate("chains.put", { entry, definition }).catch(withPath);
    dialog.close();
    refresh();
    announce(t("Saved."));
  };
  const submit = async () => {
    if (id !== null) return store();
    const name = entryTitle(chosen.value);
    // A refusal belongs beside the fields of this form.
    const action = () => void element.problems.attempt(store);
    confirm({ title: t("Add {name}", { name }), verb: t("Add"), content: await effectsOfAdding(kind, true), action });
  };
  const draft = () => ({ id: entry.id, definition });
  const test = kind === "authentication" ? loginTest({ draft }) : accessTest({ draft });
  const openTest = () => {
    test.clear();
    openDialog(
      t("Test"),
      [h("p", {}, t("Only these settings are asked, as they are in the form. Nothing is saved.")), test.element],
    );
  };
  const life = new AbortController();
  const addition = kind === "authentication" ? t("Add an authenticator") : t("Add an authorizer");
  const element = checkedForm(
    { submit, check, signal: life.signal },
    id === null && field(t("Type"), chosen),
    fields,
    id !== null && h("p", { class: "muted" }, t("A change applies at once on all nodes.")),
    h(
      "div",
      { class: "row end" },
      button(t("Cancel"), () => dialog.close()),
      button(t("Test"), () => element.problems.attempt(openTest)),
      h("button", { class: "primary" }, t("Save")),
    ),
  );
  const dialog = openDialog(id === null ? addition : t("Edit {name}", { name: entryTitle(id) }), element, "drawer");
  dialog.signal.addEventListener("abort", () => life.abort());
}
