// The addresses that devices connect to, and the built-in users that they log in as.

import { get, operate, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { deviceAddresses } from "../../components/addresses.js";
import { confirm } from "../../components/dialog.js";
import { fieldError, ifTaken } from "../../components/field-checks.js";
import {
  button,
  checkbox,
  field,
  filterBar,
  input,
  passwordInput,
  searchInput,
  select,
} from "../../components/form.js";
import { card, padded } from "../../components/layout.js";
import { shortened } from "../../components/links.js";
import { announce, badge, emptyState } from "../../components/states.js";
import { pagedTable } from "../../components/table.js";
import { AUTHENTICATOR_PATH, loginStatus } from "./login.js";
import { editRules } from "./rule-editor.js";

/** In base64, it must fit into a request of 32 MiB. */
const MAX_FILE_MIB = 20;

/**
 * @param {MQTTUser | null} user null adds one
 * @param {() => void} refresh
 */
function editUser(user, refresh) {
  const [name, password] = [input({ required: true, "data-path": "name" }), passwordInput({ required: !user })];
  const superuser = checkbox(t("Superuser: access rules do not apply"), user?.is_superuser);
  confirm({
    title: user ? t("Edit {name}", { name: user.user_id }) : t("Add a user"),
    verb: t("Save"),
    content: [
      !user && field(t("User name"), name),
      field(t("Password"), password, user && t("Leave it empty to keep the password.")),
      superuser.element,
    ],
    async action() {
      const record = {
        user_id: user?.user_id ?? name.value,
        password: password.value || undefined,
        is_superuser: superuser.control.checked,
      };
      await operate(user ? "users.update" : "users.add", record).catch(
        ifTaken("name", t("A user with this name exists already.")),
      );
      refresh();
      announce(t("Saved."));
    },
  });
}

/**
 * @param {File} file
 * @returns {Promise<string>}
 */
function asBase64(file) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result).split(",")[1] ?? "");
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(file);
  });
}

/** @param {() => void} refresh */
function importUsers(refresh) {
  const file = h("input", { type: "file", required: true, "data-path": "file" });
  const content = select({ plain: t("Passwords"), hash: t("Password hashes") }, "plain");
  const replaces = checkbox(t("Replace existing users"));
  confirm({
    title: t("Import users"),
    verb: t("Import"),
    content: [
      field(
        t("File"),
        file,
        t("CSV with the header user_id,password,is_superuser; or EMQX's JSON; or a Mosquitto password file."),
      ),
      field(t("The file holds"), content),
      replaces.element,
    ],
    async action() {
      const [chosen] = file.files ?? [];
      if (chosen.size > MAX_FILE_MIB << 20)
        throw fieldError("file", t("The file is larger than {n} MiB. Split it.", { n: MAX_FILE_MIB }));
      const options = {
        content: await asBase64(chosen),
        plain: content.value === "plain",
        replace: replaces.control.checked,
      };
      const { added, skipped, replaced = 0 } = await operate("users.import", options).catch((error) => {
        const text = t("The file cannot be imported: {reason}", { reason: error.message });
        throw error.status === 400 ? fieldError("file", text) : error;
      });
      refresh();
      announce(t("Added: {added}. Replaced: {replaced}. Skipped: {skipped}.", { added, replaced, skipped }));
    },
  });
}

/**
 * @param {MQTTUser} user
 * @param {() => void} refresh
 */
function controls(user, refresh) {
  const name = user.user_id;
  const remove = () =>
    confirm({
      title: t("Delete {name}", { name }),
      verb: t("Delete"),
      isDestructive: true,
      content: h("p", {}, t("The user's sessions end. Its access rules stay.")),
      action: () => operate("users.del", { id: name }).then(refresh),
    });
  return [
    button(t("Access rules"), () => editRules("username", name, refresh), { class: "plain" }),
    button(t("Edit"), () => editUser(user, refresh), { class: "plain" }),
    button(t("Delete"), remove, { class: "plain" }),
  ];
}

/** @param {Page} page */
export function userList(page) {
  const refresh = () => {
    list.refresh();
    state.refresh();
    addresses.refresh();
  };
  const [state, addresses] = [loginStatus(page.signal, refresh), deviceAddresses(page.signal)];
  /** @type {import("../../components/table.js").Column<MQTTUser>[]} */
  const columns = [
    [
      t("User name"),
      (user) => [
        h("strong", {}, shortened(user.user_id)),
        user.is_superuser && [" ", badge("neutral", t("Superuser"))],
      ],
      "",
      ["name", (user) => user.user_id],
    ],
    [t("Operations"), (user) => session.isAdministrator && controls(user, refresh), "actions"],
  ];
  const list = pagedTable(page, {
    label: t("MQTT users"),
    columns,
    load: (query, signal) =>
      get(`${AUTHENTICATOR_PATH}/users`, { ...query, like_user_id: page.query.get("search") }, signal),
    empty: () => emptyState("access", t("No users"), t("Add a user for each device, or import them from a file.")),
  });
  const actions = session.isAdministrator && [
    button(t("Import users"), () => importUsers(refresh)),
    button(t("Add a user"), () => editUser(null, refresh), { class: "primary" }),
  ];
  return [
    card(t("Connect a device"), null, padded(addresses.element)),
    card(
      t("MQTT users"),
      actions,
      state.element,
      filterBar(page, refresh, searchInput("search", t("Search by name"))),
      list.element,
    ),
  ];
}
