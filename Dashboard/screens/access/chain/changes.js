// The dialogs that enable, disable, move and delete an authenticator or an authorizer.

import { operate } from "../../../core/api.js";
import { h } from "../../../core/dom.js";
import { t } from "../../../core/i18n.js";
import { confirm } from "../../../components/dialog.js";
import { fieldError } from "../../../components/field-checks.js";
import { checkbox } from "../../../components/form.js";
import { effectsOfAdding, effectsOfRemoving } from "./effects.js";
import { entryTitle } from "./types.js";

/**
 * The stored definition, with its secrets masked.
 * @param {ChainKind} kind
 * @param {string} id
 * @returns {Promise<Definition>}
 */
export async function loadDefinition(kind, id) {
  return (await operate("chains.list", { kind, id }))[0];
}

/**
 * @param {ChainKind} kind
 * @param {string} id
 * @param {boolean} enable
 */
async function setEnabled(kind, id, enable) {
  await operate("chains.put", { entry: { kind, id }, definition: { ...(await loadDefinition(kind, id)), enable } });
}

/**
 * @param {ChainKind} kind
 * @param {string} id
 * @param {{ title: string, verb: string, note?: Child, action: () => Promise<unknown> }} options
 */
async function confirmRemoving(kind, id, { title, verb, note, action }) {
  const { content, opensAccess } = await effectsOfRemoving(kind, id);
  const consent = checkbox(t("I understand that this opens access."));
  const consentField = h("div", { class: "field", "data-path": "consent" }, consent.element);
  confirm({
    title,
    verb,
    isDestructive: true,
    content: [content, note, opensAccess && consentField],
    async action() {
      if (opensAccess && !consent.control.checked) throw fieldError("consent", t("Tick this to go on."));
      // Someone else may have removed another entry while the dialog was open.
      if (!opensAccess && (await effectsOfRemoving(kind, id)).opensAccess)
        throw new Error(t("Someone else has changed this list. Close the dialog, and open it again."));
      await action();
    },
  });
}

/**
 * @param {ChainKind} kind
 * @param {ChainEntry} entry
 * @param {() => void} refresh
 */
export async function confirmToggle(kind, { id, isEnabled }, refresh) {
  const values = { name: entryTitle(id) };
  const action = () => setEnabled(kind, id, !isEnabled).then(refresh);
  if (isEnabled) return confirmRemoving(kind, id, { title: t("Disable {name}", values), verb: t("Disable"), action });
  const content = await effectsOfAdding(kind, false);
  confirm({ title: t("Enable {name}", values), verb: t("Enable"), content, action });
}

/**
 * @param {ChainKind} kind
 * @param {ChainEntry} entry
 * @param {() => void} refresh
 */
export async function confirmDelete(kind, { id }, refresh) {
  const options = {
    title: t("Delete {name}", { name: entryTitle(id) }),
    verb: t("Delete"),
    action: () => operate("chains.delete", { kind, id }).then(refresh),
  };
  const isBuiltIn = id.endsWith("built_in_database");
  const note = h(
    "p",
    {},
    isBuiltIn ? t("The built-in users and rules stay.") : t("Its settings and secrets are deleted on all nodes."),
  );
  if ((await loadDefinition(kind, id)).enable) return confirmRemoving(kind, id, { ...options, note });
  confirm({ ...options, isDestructive: true, content: note });
}

/**
 * Swaps two neighbours, of which at least one is the API's.
 * @param {ChainKind} kind
 * @param {ChainEntry} entry
 * @param {ChainEntry} previous
 * @param {() => void} refresh
 */
export function confirmMoveUp(kind, entry, previous, refresh) {
  const values = { name: entryTitle(entry.id), other: entryTitle(previous.id) };
  const [id, position] = entry.isFromFile ? [previous.id, `after:${entry.id}`] : [entry.id, `before:${previous.id}`];
  confirm({
    title: t("Move up"),
    verb: t("Move up"),
    content: h(
      "p",
      {},
      t(
        "{name} is then asked before {other}. The first that decides wins, so it may allow what {other} denies.",
        values,
      ),
    ),
    action: () => operate("chains.move", { entry: { kind, id }, position }).then(refresh),
  });
}
