// Who may connect, and what they may do.

import { session } from "../core/api.js";
import { t } from "../core/i18n.js";
import { tabbedScreen } from "../components/tabbed.js";
import { banList } from "./access/bans.js";
import { authenticatorList, authorizerList } from "./access/chains.js";
import { accessCheck } from "./access/check.js";
import { refusalLists } from "./access/refusals.js";
import { ruleLists } from "./access/rules.js";
import { userList } from "./access/users.js";

/** @param {Page} page */
export function render(page) {
  tabbedScreen(page, t("Access"), {
    users: [t("MQTT users"), userList],
    rules: [t("Access rules"), ruleLists],
    authenticators: [t("Authenticators"), authenticatorList],
    authorizers: [t("Authorizers"), authorizerList],
    check: session.isAdministrator && [t("Check access"), accessCheck],
    refusals: [t("Refusals"), refusalLists],
    bans: [t("Bans"), banList],
  });
}
