// The users of the dashboard.

import { get, operate, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { roleName } from "../../core/vocabulary.js";
import { confirm } from "../../components/dialog.js";
import { checkAccountName, ifTaken } from "../../components/field-checks.js";
import { button, field, input, passwordInput, select } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { shortened } from "../../components/links.js";
import { announce, badge, liveRegion } from "../../components/states.js";
import { table } from "../../components/table.js";

/** @param {Account | null} user */
function isSelf(user) {
  return user?.username === session.current?.username;
}

/**
 * Users change their own password in the preferences, and cannot change their own role.
 * @param {Account | null} user null adds one
 * @param {() => void} refresh
 */
function editUser(user, refresh) {
  const [name, description] = [input({ required: true, "data-path": "name" }), input({ value: user?.description })];
  const password = passwordInput({ required: !user, minlength: 8 });
  const role = select(
    ["viewer", "administrator"].map((each) => [each, roleName(each)]),
    user?.role ?? "viewer",
  );
  confirm({
    title: user ? t("Edit {name}", { name: user.username }) : t("Add a user"),
    verb: t("Save"),
    content: [
      !user && field(t("User name"), name),
      !isSelf(user) && [
        field(t("Password"), password, user ? t("Leave it empty to keep the password.") : t("At least 8 characters.")),
        field(t("Role"), role, t("A viewer sees no payloads and changes nothing.")),
      ],
      field(t("Description"), description),
    ],
    async action() {
      const record = {
        username: user?.username ?? name.value.trim(),
        password: password.value || undefined,
        description: description.value,
      };
      if (!user) checkAccountName(record.username);
      await operate(user ? "admins.update" : "admins.add", {
        ...record,
        role: role.value === user?.role ? undefined : role.value,
      }).catch(ifTaken("name", t("A user with this name exists already.")));
      refresh();
      announce(t("Saved."));
    },
  });
}

/**
 * @param {Account} user
 * @param {() => void} refresh
 */
function controls(user, refresh) {
  const remove = () =>
    confirm({
      title: t("Delete {name}", { name: user.username }),
      verb: t("Delete"),
      isDestructive: true,
      content: h("p", {}, t("The user is signed out at once.")),
      action: () => operate("admins.del", { id: user.username }).then(refresh),
    });
  return [
    button(t("Edit"), () => editUser(user, refresh), { class: "plain" }),
    !isSelf(user) && button(t("Delete"), remove, { class: "plain" }),
  ];
}

/** @param {Page} page */
export function accountList(page) {
  const refresh = () => list.refresh();
  /** @type {import("../../components/table.js").Column<Account>[]} */
  const columns = [
    [
      t("User name"),
      (user) => [h("strong", {}, shortened(user.username)), isSelf(user) && [" ", badge("neutral", t("You"))]],
      "",
      ["name", ({ username }) => username],
    ],
    [t("Role"), ({ role }) => roleName(role), "", ["role", ({ role }) => role]],
    [t("Description"), ({ description }) => h("span", { class: "clip" }, description || NONE), "wide"],
    [t("Operations"), (user) => controls(user, refresh), "actions"],
  ];
  const view = (/** @type {Account[]} */ users) => table(t("Dashboard users"), users, columns, page);
  const list = liveRegion(page.signal, (run) => get("users", {}, run), view, 10000);
  return card(
    t("Dashboard users"),
    button(t("Add a user"), () => editUser(null, refresh), { class: "primary" }),
    list.element,
  );
}
