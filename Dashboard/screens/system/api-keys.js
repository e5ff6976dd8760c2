import { get, operate, post } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, timestamp } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { roleName } from "../../core/vocabulary.js";
import { codeBlock } from "../../components/code.js";
import { confirm, openDialog } from "../../components/dialog.js";
import { checkAccountName, ifTaken } from "../../components/field-checks.js";
import { button, field, input, select, toggleSwitch } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { shortened } from "../../components/links.js";
import { badge, emptyState, notice } from "../../components/states.js";
import { listTable } from "../../components/table.js";

const ROLES = ["viewer", "publisher", "administrator"];

/** @param {APIKey} key */
function showSecret({ name, api_key: key, api_secret: secret }) {
  openDialog(name, [
    notice("warning", t("Copy the secret. It is not shown again.")),
    codeBlock(`${key}:${secret}`),
    h("p", { class: "muted" }, t("Send it as HTTP Basic authentication, for example with curl -u.")),
  ]);
}

/**
 * @param {APIKey | null} key null creates one
 * @param {() => void} refresh
 */
function editKey(key, refresh) {
  const [name, description] = [input({ required: true, "data-path": "name" }), input({ value: key?.desc })];
  const role = select(
    ROLES.map((each) => [each, roleName(each)]),
    key?.role ?? "viewer",
  );
  const periods = [30, 90, 365].map((n) => [String(n), t("In {n} days", { n })]);
  const days = select([...(key ? [["", t("Unchanged")]] : []), ["infinity", t("Never")], ...periods], null);
  confirm({
    title: key ? t("Edit {name}", { name: key.name }) : t("New API key"),
    verb: t("Save"),
    content: [
      !key && field(t("Name"), name, t("Letters, digits and - _ . @")),
      h("div", { class: "fields" }, field(t("Role"), role), field(t("Expires"), days)),
      field(t("Description"), description),
    ],
    async action() {
      const expiry = Number(days.value)
        ? new Date(Date.now() + Number(days.value) * 86400000).toISOString()
        : days.value || undefined;
      const record = {
        name: key?.name ?? name.value.trim(),
        role: role.value,
        desc: description.value,
        expired_at: expiry,
      };
      if (!key) checkAccountName(record.name);
      const saved = await (key ? operate("api-keys.update", record) : post("api_key", record)).catch(
        ifTaken("name", t("An API key with this name exists already.")),
      );
      refresh();
      if (!key) showSecret(saved);
    },
  });
}

/**
 * @param {APIKey} key
 * @param {() => void} refresh
 */
function confirmDelete({ name }, refresh) {
  confirm({
    title: t("Delete {name}", { name }),
    verb: t("Delete"),
    isDestructive: true,
    content: h("p", {}, t("Programs that use this key are refused at once.")),
    action: () => operate("api-keys.del", { id: name }).then(refresh),
  });
}

/**
 * @param {() => void} refresh
 * @returns {import("../../components/table.js").Column<APIKey>[]}
 */
function keyColumns(refresh) {
  const expiry = (/** @type {APIKey} */ { expired, expired_at: at }) =>
    expired ? badge("bad", t("Expired")) : at === "infinity" ? t("Never") : timestamp(Date.parse(at)).slice(0, 16);
  const toggle = (/** @type {APIKey} */ { name, enable }) =>
    toggleSwitch(t("Enable {name}", { name }), enable, () =>
      operate("api-keys.update", { name, enable: !enable }).then(refresh),
    );
  return [
    [t("Name"), ({ name }) => h("strong", {}, shortened(name)), "", ["name", ({ name }) => name]],
    [t("Role"), ({ role }) => roleName(role), "wide", ["role", ({ role }) => role]],
    [t("Description"), ({ desc }) => h("span", { class: "clip" }, desc || NONE), "wide"],
    [t("Expires"), expiry, "wide", ["expires", ({ expired_at: at }) => Date.parse(at)]],
    [t("Enabled"), toggle],
    [
      t("Operations"),
      (key) => [
        button(t("Edit"), () => editKey(key, refresh), { class: "plain" }),
        button(t("Delete"), () => confirmDelete(key, refresh), { class: "plain" }),
      ],
      "actions",
    ],
  ];
}

/** @param {Page} page */
export function keyList(page) {
  const refresh = () => list.refresh();
  const list = listTable(page, {
    label: t("API keys"),
    load: (signal) => get("api_key", {}, signal),
    columns: keyColumns(refresh),
    states: {
      name: "state",
      labels: { expired: ["bad", t("Expired")], enabled: ["good", t("Enabled")], disabled: ["neutral", t("Disabled")] },
      of: ({ expired, enable }) => (expired ? "expired" : enable ? "enabled" : "disabled"),
    },
    empty: () => emptyState("access", t("No API keys"), t("Programs use the REST API with a key.")),
  });
  const actions = [
    h("a", { class: "button", href: "api-docs/swagger.json", target: "_blank" }, t("OpenAPI document")),
    button(t("New API key"), () => editKey(null, refresh), { class: "primary" }),
  ];
  return card(t("API keys"), actions, list.element);
}
