// The denied requests and refused connections of a listener or a client.

import { h } from "../core/dom.js";
import { timestamp } from "../core/format.js";
import { meaningOf, t } from "../core/i18n.js";
import { clientLink } from "./links.js";
import { errorText } from "./node-texts.js";
import { notice } from "./states.js";

/** @param {string} reason as the log output has it */
export function loginRefusal(reason) {
  /** @type {Record<string, string>} */
  const reasons = {
    no_credentials: t("The login has no credentials that an authenticator can check."),
    unknown_user: t("No authenticator knows this user."),
    wrong_password: t("The password is wrong."),
    invalid_token: t("The token is malformed, or its signature or claims are wrong."),
    expired_token: t("The token has expired, or is not valid yet."),
    rejected: t("The service has refused the client."),
    invalid_grant: t("The credentials are right, but the rules or the expiry that came with them are not valid."),
    unknown_method: t("No authenticator knows the authentication method."),
    exchange_incomplete: t("The client has not finished its authentication."),
    no_certificate_name: t("The client's certificate lacks the name to log in with."),
    invalid_name: t("A name or attribute is too long, or not valid in the mountpoint."),
    session_of_another_user: t("The session with this client id belongs to another user."),
    banned: t("The client is banned, so it cannot connect."),
    no_authenticator: t("There is no authenticator."),
    remote_without_login: t("A client from another machine needs a login, or allow_anonymous."),
    no_certificate: t("The client has no certificate, and there is no authenticator."),
    backend_unavailable: t("The service or database cannot be reached, or its answer is not valid."),
    busy: t("Too many logins are waiting."),
  };
  return reasons[reason] ?? reason;
}

/**
 * @param {Refusal} refusal
 * @param {(detail: string) => string} explain
 */
function occurrence({ at, peer, clientid, username, topic, detail }, explain) {
  return h(
    "li",
    {},
    h(
      "div",
      { class: "row" },
      h("span", { class: "muted" }, timestamp(at)),
      h("code", {}, peer),
      clientid && clientLink(clientid),
      username && h("span", {}, t("User"), " ", username),
      topic && h("code", {}, topic),
    ),
    detail && h("small", { class: "below muted" }, explain(detail)),
  );
}

/**
 * Each cause with its count and its latest occurrences.
 * @param {RefusalRecord[]} records
 */
export function refusalList(records) {
  const section = (/** @type {RefusalRecord} */ { cause, message, count, latest }) =>
    h(
      "section",
      {},
      h("h3", {}, t("{n} time|{n} times", { n: count })),
      h("p", {}, meaningOf(`refusal_${cause}`) ?? message),
      h("ul", {}, latest.map((each) => occurrence(each, cause === "login_refused" ? loginRefusal : errorText))),
    );
  return h("div", { class: "stack refusals" }, records.map(section));
}

/** @param {Listener["refusals"]} refusals */
export function listenerRefusals({ causes, unknown_nodes: unknown }) {
  return [
    unknown.length > 0 && notice("warning", t("The refusals of {nodes} are unknown.", { nodes: unknown.join(", ") })),
    h("p", { class: "muted" }, t("Counted since each node started. On a public port, scanners cause some.")),
    refusalList(causes),
  ];
}
