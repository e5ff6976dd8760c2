// Warnings about rules that trust a client id that no login binds. The node finds them.

import { h, joined } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { notice } from "../../components/states.js";

/**
 * One notice for warnings of one node, which all have the same remedy.
 * @param {ClientIDWarning[]} warnings
 * @param {string} subject a sentence that says which rules they are about
 */
export function clientIDNotice([first], subject) {
  if (!first) return null;
  const code = (/** @type {string} */ text) => h("code", {}, text);
  return notice(
    "warning",
    h("strong", {}, subject),
    h(
      "div",
      {},
      t("On {listeners}, a client can connect with another's id.", { listeners: first.listeners.join(", ") }),
      " ",
      first.needs_login
        ? t("Use the user name instead, or require a login and bind the id with one of: ")
        : t("Use the user name instead, or bind the id to the login with one of: "),
      joined(first.settings.map(code), t(", ")),
    ),
  );
}
