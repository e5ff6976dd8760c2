import { get, operate, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, timestamp } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { confirm } from "../../components/dialog.js";
import { fieldError } from "../../components/field-checks.js";
import { button, field, input, textArea } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { shortened } from "../../components/links.js";
import { emptyState } from "../../components/states.js";
import { listTable } from "../../components/table.js";

/** @typedef {{ name: string, updated_at: string, updated_by: string, used_by: string[] }} Secret */

const MAX_VALUE_BYTES = 7900;

/** @param {string} name */
const reference = (name) => `\${secret:${name}}`;

/** @param {string} name */
async function checkNewName(name) {
  if (!/^\w[\w.-]{0,127}$/.test(name))
    throw fieldError("name", t("Use up to 128 letters, digits and _ - . Do not begin with - or a dot."));
  /** @type {Secret[]} */
  const secrets = await get("secrets");
  if (secrets.some((secret) => secret.name === name)) throw fieldError("name", t("This name is already in use."));
}

/**
 * @param {Secret | null} secret null creates one
 * @param {() => void} refresh
 */
function editSecret(secret, refresh) {
  const name = input({ required: true, "data-path": "name" });
  // A password field would drop the line breaks of a PEM text.
  const value = textArea("", { required: true, "data-path": "value" });
  confirm({
    title: secret ? t("Replace the value of {name}", { name: secret.name }) : t("New secret"),
    verb: t("Save"),
    content: [
      !secret && field(t("Name"), name, t("Rules and actions refer to it as {text}.", { text: reference("NAME") })),
      field(t("Secret value"), value, t("All nodes use it at once. It is not shown again.")),
    ],
    async action() {
      const record = { name: secret?.name ?? name.value.trim(), value: value.value.replace(/\n$/, "") };
      if (!secret) await checkNewName(record.name);
      if (new TextEncoder().encode(record.value).length > MAX_VALUE_BYTES)
        throw fieldError("value", t("A value can have at most {n} bytes.", { n: MAX_VALUE_BYTES }));
      await operate("secrets.set", record);
      refresh();
    },
  });
}

/**
 * @param {Secret} secret
 * @param {() => void} refresh
 */
function confirmDelete({ name }, refresh) {
  confirm({
    title: t("Delete {name}", { name }),
    verb: t("Delete"),
    isDestructive: true,
    content: h("p", {}, t("Its value cannot be restored.")),
    action: () => operate("secrets.delete", { id: name }).then(refresh),
  });
}

/**
 * @param {Secret} secret
 * @param {() => void} refresh
 */
function operations(secret, refresh) {
  const isUsed = secret.used_by.length > 0;
  return [
    button(t("Replace the value"), () => editSecret(secret, refresh), { class: "plain" }),
    button(t("Delete"), () => confirmDelete(secret, refresh), {
      class: "plain",
      disabled: isUsed,
      title: isUsed ? t("A secret that is in use cannot be deleted.") : undefined,
    }),
  ];
}

/** @param {Page} page */
export function secretList(page) {
  const refresh = () => list.refresh();
  /** @type {import("../../components/table.js").Column<Secret>[]} */
  const columns = [
    [t("Name"), ({ name }) => h("strong", {}, shortened(name)), "", ["name", ({ name }) => name]],
    [t("Used by"), ({ used_by: users }) => h("span", { class: "clip" }, users.join(", ") || NONE)],
    [t("Last changed"), ({ updated_at: at }) => timestamp(Date.parse(at)).slice(0, 16), "wide"],
    [t("Changed by"), ({ updated_by: by }) => shortened(by), "wide"],
  ];
  if (session.isAdministrator) columns.push([t("Operations"), (secret) => operations(secret, refresh), "actions"]);
  const list = listTable(page, {
    label: t("Secrets"),
    load: (signal) => get("secrets", {}, signal),
    columns,
    empty: () =>
      emptyState(
        "access",
        t("No secrets"),
        t("Store a token or password here, and write {text} in an action.", { text: reference("NAME") }),
      ),
  });
  const add = button(t("New secret"), () => editSecret(null, refresh), { class: "primary" });
  return card(t("Secrets"), [session.isAdministrator && add], list.element);
}
