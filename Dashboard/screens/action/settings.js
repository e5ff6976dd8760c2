// An action's settings: the form for whichever object defines it.

import { session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { listObjects, loadForms, loadObject, ownerOf, shortFormSink } from "../../core/objects.js";
import { href } from "../../core/router.js";
import { change, copyButtons, readOnlyNotice } from "../../components/changes.js";
import { button } from "../../components/form.js";
import { archiveEditor, inlineEditor, namedEditor } from "./editors.js";
import { webhookEditor } from "./webhook.js";

/**
 * The connector that was created with an action or a source goes with it, unless something else uses it.
 * @param {StoredObject} object
 * @returns {Promise<Edit[]>}
 */
export async function connectorRemoval({ kind, type, name, definition }) {
  if (definition.connector !== name) return [];
  const all = (await listObjects(["action", "source"])).filter((other) => other.type === type);
  const isShared = all.some(
    (other) => other.definition.connector === name && (other.kind !== kind || other.name !== name),
  );
  return isShared ? [] : [{ verb: "delete", key: { kind: "connector", type, name } }];
}

/**
 * @param {StoredObject} object
 * @param {Sink} sink
 */
async function confirmDelete(object, sink) {
  const { kind, type, name } = object;
  const users = kind === "action" ? sink.rules.join(", ") : "";
  await change({
    title: t("Delete {name}", { name }),
    verb: t("Delete"),
    isDestructive: true,
    edits: [
      { verb: "delete", key: { kind, type, name } },
      ...(kind === "action" ? await connectorRemoval(object) : []),
    ],
    content: [
      h("p", {}, t("It stops on all nodes. History can bring back its settings.")),
      users && h("p", {}, t("It is removed from these rules: {rules}.", { rules: users })),
    ],
    done: () => (location.hash = href(kind === "archive" ? "archives" : "actions")),
  });
}

/**
 * @param {StoredObject} object
 * @param {Sink} sink
 */
function lifeCycle(object, sink) {
  const { kind, type, name } = object;
  const urlOf = (/** @type {string} */ other) =>
    href("actions", kind === "action" ? `${type}:${other}` : shortFormSink(kind, other), { tab: "settings" });
  return h(
    "div",
    { class: "row end" },
    kind !== "archive" && copyButtons({ kind, type, name }, urlOf),
    button(t("Delete"), () => confirmDelete(object, sink)),
  );
}

/**
 * @param {Sink} sink
 * @param {AbortSignal} signal
 */
export async function settingsOf(sink, signal) {
  const { key, position } = ownerOf(sink.id);
  const [object, forms] = await Promise.all([loadObject(key, signal), loadForms(signal)]);
  const context = { forms, signal };
  if (position) return [object.origin && readOnlyNotice(object.origin), inlineEditor(object, position, context)];
  const editor = { webhook: webhookEditor, archive: archiveEditor }[key.kind] ?? namedEditor;
  return [
    object.origin ? readOnlyNotice(object.origin) : session.isAdministrator && lifeCycle(object, sink),
    await editor(object, context),
  ];
}
