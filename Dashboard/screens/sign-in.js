// Signing in, and creating the first administrator with the link that the node prints.

import { APIError, get, post, session } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { currentRoute, href } from "../core/router.js";
import { codeBlock } from "../components/code.js";
import { checkAccountName, fieldError } from "../components/field-checks.js";
import { field, form, input } from "../components/form.js";
import { card, padded, pageHeader } from "../components/layout.js";
import { brand, languageSwitch } from "../components/shell.js";
import { notice } from "../components/states.js";

/** @param {unknown} error */
function explained(error) {
  const code = error instanceof APIError && error.code;
  if (code === "BAD_USERNAME_OR_PWD") return fieldError("password", t("The user name or the password is wrong."));
  if (code === "TOO_MANY_REQUESTS") return new Error(t("Too many failed attempts. Wait a minute."));
  if (code !== "BAD_SETUP_TOKEN") return error;
  return new Error(t("This link has been used or has expired. Restart the node for a new one."));
}

/** @param {string | null} token of the setup link */
function credentialsForm(token) {
  const username = input({ required: true, autocomplete: "username", autofocus: true, "data-path": "name" });
  const password = input({
    type: "password",
    required: true,
    minlength: token && 8,
    "data-path": "password",
    autocomplete: token ? "new-password" : "current-password",
  });
  const submit = async () => {
    const credentials = { username: username.value.trim(), password: password.value };
    if (token) checkAccountName(credentials.username);
    /** @type {Login} */
    const login = await (token ? post("setup", { ...credentials, token }) : post("login", credentials)).catch((error) =>
      Promise.reject(explained(error)),
    );
    if (currentRoute().name === "setup") history.replaceState(null, "", href(""));
    session.set({ token: login.token, role: login.role, username: credentials.username });
  };
  return form(
    submit,
    field(t("User name"), username),
    field(t("Password"), password, token && t("At least 8 characters.")),
    h("button", { class: "primary" }, token ? t("Create administrator") : t("Sign in")),
  );
}

/** @param {Page} page */
export async function render({ root, query, signal }) {
  const { needed } = await get("setup", {}, signal);
  const token = needed ? query.get("token") : null;
  replace(
    root,
    h(
      "div",
      { class: "row between" },
      brand(),
      languageSwitch(() => session.set(null)),
    ),
    card(
      "",
      null,
      padded(
        pageHeader(token ? t("Create the first administrator") : t("Sign in")),
        needed &&
          !token && [
            notice(
              "neutral",
              t("No administrator exists yet. Open the link that the node printed when it started, or run:"),
            ),
            codeBlock("sluice ctl admins add NAME"),
          ],
        credentialsForm(token),
      ),
    ),
  );
}
