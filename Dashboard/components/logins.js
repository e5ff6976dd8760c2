// Whether each listener requires a login.

import { h } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { badge } from "./states.js";

/** @typedef {NodeLogin & { nodes: string[], isEverywhere: boolean }} LoginGroup */

/**
 * A listener's logins, merged over the nodes that agree. Unknown nodes are in none.
 * @param {Listener} listener
 * @returns {LoginGroup[]}
 */
export function loginGroups({ node_status: statuses, login: total }) {
  /** @type {Map<string, LoginGroup>} */
  const groups = new Map();
  for (const { node, login } of statuses) {
    if (!login) continue;
    const key = `${login.state} ${login.reason} ${login.authenticators}`;
    const group = groups.get(key) ?? { ...login, clients_without_login: 0, nodes: [], isEverywhere: false };
    group.clients_without_login += login.clients_without_login;
    group.nodes.push(node);
    group.isEverywhere = group.nodes.length === statuses.length && !total.unknown_nodes.length;
    groups.set(key, group);
  }
  return [...groups.values()];
}

/**
 * @param {LoginGroup["state"]} state
 * @returns {[Tone, string]}
 */
export function loginState(state) {
  if (state === "required") return ["good", t("Requires a login")];
  return state === "open" ? ["warning", t("Accepts every client")] : ["bad", t("Refuses every client")];
}

/**
 * Why it is in its state, where, and with how many clients that have no login.
 * @param {LoginGroup} group
 */
export function loginDetails({ state, reason, nodes, isEverywhere, clients_without_login: n }) {
  /** @type {Record<string, string>} */
  const reasons = {
    node_authenticators: t("It asks the node's authenticators."),
    own_authenticators: t("It asks its own authenticators."),
    no_authenticator: t("There is no authenticator."),
    authenticators_disabled: t("All authenticators are disabled."),
    authenticators_unreadable: t("The stored authenticators cannot be read."),
    enable_authn_false: t("It has enable_authn: false."),
  };
  return [
    reasons[reason] ?? reason,
    !isEverywhere && t("On {nodes}.", { nodes: nodes.join(", ") }),
    (state === "open" || n > 0) &&
      t("{n} client is connected without a login.|{n} clients are connected without a login.", { n }),
  ]
    .filter(Boolean)
    .join(" ");
}

/** @param {string[]} nodes */
export function unknownLogins(nodes) {
  return t("It is unknown whether a login is required on {nodes}: there was no answer.", {
    nodes: nodes.join(", "),
  });
}

/**
 * For a table. Nothing is green while a node is unknown.
 * @param {Listener} listener
 */
export function loginCell(listener) {
  const { unknown_nodes: unknown } = listener.login;
  const line = (/** @type {Tone} */ tone, /** @type {string} */ title, /** @type {string} */ text) =>
    h("div", {}, badge(tone, title), h("small", { class: "below wrap" }, text));
  return [
    unknown.length > 0 && line("warning", t("Unknown"), unknownLogins(unknown)),
    loginGroups(listener).map((group) => {
      const [tone, title] = loginState(group.state);
      return line(tone === "good" && !group.isEverywhere ? "neutral" : tone, title, loginDetails(group));
    }),
  ];
}
