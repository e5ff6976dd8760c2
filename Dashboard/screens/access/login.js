// Whether clients must log in, and the dialog that makes them.

import { get, post, request, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { confirm } from "../../components/dialog.js";
import { button } from "../../components/form.js";
import { loginDetails, loginGroups, loginState, unknownLogins } from "../../components/logins.js";
import { liveRegion, notice } from "../../components/states.js";
import { entryTitle } from "./chain/types.js";

const BUILT_IN = { mechanism: "password_based", backend: "built_in_database" };
export const AUTHENTICATOR_PATH = `authentication/${BUILT_IN.mechanism}:${BUILT_IN.backend}`;

/** @param {Listener[]} listeners */
function unknownNodes(listeners) {
  return [...new Set(listeners.flatMap(({ login }) => login.unknown_nodes))];
}

/**
 * What the node's first authenticator does to the clients that have no login.
 * @param {Listener[]} listeners
 */
export function firstLoginEffects(listeners) {
  const ignoresAuthenticators = (/** @type {NodeLogin} */ { reason }) => reason === "enable_authn_false";
  const n = listeners
    .flatMap(loginGroups)
    .filter((group) => !ignoresAuthenticators(group))
    .reduce((sum, group) => sum + group.clients_without_login, 0);
  const unknown = unknownNodes(listeners);
  const exempt = listeners.filter((listener) => loginGroups(listener).some(ignoresAuthenticators));
  return [
    (n > 0 || !unknown.length) &&
      notice(
        n > 0 ? "warning" : "neutral",
        t("{n} client without a login will be disconnected.|{n} clients without a login will be disconnected.", { n }),
      ),
    unknown.length > 0 &&
      notice("warning", t("The clients of {nodes} could not be counted.", { nodes: unknown.join(", ") })),
    h("p", {}, t("Their wills are not published. A persistent session keeps its messages until its client logs in.")),
    exempt.length > 0 &&
      notice(
        "warning",
        t("With enable_authn: false, {listeners} will still accept every client.", {
          listeners: exempt.map(({ id }) => id).join(", "),
        }),
      ),
  ];
}

/**
 * @param {Definition[]} authenticators
 * @param {() => void} refresh
 */
async function requireLogin(authenticators, refresh) {
  const disabled = authenticators.find(
    ({ mechanism, backend }) => mechanism === BUILT_IN.mechanism && backend === BUILT_IN.backend,
  );
  confirm({
    title: t("Require a login"),
    verb: t("Require a login"),
    content: authenticators.some(({ enable }) => enable !== false)
      ? h("p", {}, t("These users can log in if no other authenticator knows them."))
      : [
          h("p", {}, t("Clients that do not log in as one of these users are refused.")),
          firstLoginEffects(await get("listeners")),
        ],
    action: () =>
      (disabled
        ? request("PUT", AUTHENTICATOR_PATH, { ...disabled, enable: true })
        : post("authentication", BUILT_IN)
      ).then(refresh),
  });
}

/**
 * It is green only if every listener of every node is known to require a login.
 * @param {Listener[]} listeners
 */
export function listenerNotices(listeners) {
  if (listeners.length && listeners.every(({ login }) => login.state === "required")) {
    const ids = listeners.flatMap(loginGroups).flatMap(({ authenticators }) => authenticators);
    const names = [...new Set(ids)].map(entryTitle).join(t(", "));
    return notice("good", t("Clients must log in. Authenticators: {names}.", { names }));
  }
  const unknown = unknownNodes(listeners);
  return [
    unknown.length > 0 && notice("warning", unknownLogins(unknown)),
    listeners.map((listener) =>
      loginGroups(listener).map((group) => {
        const [tone, title] = loginState(group.state);
        return notice(
          tone === "good" ? "neutral" : tone,
          h("strong", {}, listener.id, t(": "), title),
          h("div", {}, loginDetails(group)),
        );
      }),
    ),
  ];
}

/**
 * @param {Definition[]} authenticators
 * @param {Listener[]} listeners
 * @param {() => void} refresh
 */
function usersNotice(authenticators, listeners, refresh) {
  const isEnabled = authenticators.some(({ enable, backend }) => enable !== false && backend === BUILT_IN.backend);
  const areAsked = listeners
    .flatMap(loginGroups)
    .some(({ authenticators: ids }) => ids.some((id) => id.endsWith(BUILT_IN.backend)));
  const canRequire = !isEnabled && listeners.flatMap(loginGroups).some(({ reason }) => reason !== "own_authenticators");
  if (areAsked && !canRequire) return null;
  return notice(
    "warning",
    h(
      "div",
      { class: "row between" },
      areAsked ? t("Only some listeners ask these users.") : t("These users have no effect: no listener asks them."),
      canRequire &&
        session.isAdministrator &&
        button(t("Require a login"), () => requireLogin(authenticators, refresh)),
    ),
  );
}

/**
 * @param {AbortSignal} signal
 * @param {() => void} onChange after a login has been required
 */
export function loginStatus(signal, onChange) {
  return liveRegion(
    signal,
    (run) => Promise.all([get("authentication", {}, run), get("listeners", {}, run)]),
    ([authenticators, listeners]) => [
      listenerNotices(listeners),
      usersNotice(authenticators, listeners, onChange),
    ],
    10000,
  );
}
