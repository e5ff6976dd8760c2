// Warnings about rules that trust a name that no login binds. The node finds them.

import { h, joined } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { notice } from "../../components/states.js";

/** @param {IdentityWarning} warning */
function remedy({ name, listeners, needs_login: needsLogin, has_alternative: hasAlternative, settings }) {
  const values = { listeners: listeners.join(", ") };
  const code = (/** @type {string} */ text) => h("code", {}, text);
  const isClientID = name === "clientid";
  const sentences = [
    isClientID
      ? t("On {listeners}, a client can connect with another's id.", values)
      : t("On {listeners}, a client can connect with another's user name.", values),
    needsLogin && t("Require a login."),
    hasAlternative && (isClientID ? t("Use the user name instead.") : t("Use the client id instead.")),
    t("These settings bind that name to the login: "),
  ];
  return h("div", {}, sentences.filter(Boolean).join(" "), joined(settings.map(code), t(", ")));
}

/**
 * One notice for warnings of one node, where those about the same name have the same remedy.
 * @param {IdentityWarning[]} warnings
 * @param {string} subject a sentence that says which rules they are about
 */
export function identityNotice(warnings, subject) {
  const distinct = [...new Map(warnings.map((warning) => [warning.name, warning])).values()];
  return distinct.length ? notice("warning", h("strong", {}, subject), distinct.map(remedy)) : null;
}
