// Banning clients, and lifting bans.

import { APIError, operate, post } from "../core/api.js";
import { h } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { confirm } from "./dialog.js";
import { fieldError, ifTaken } from "./field-checks.js";
import { button, field, input, select } from "./form.js";
import { announce, toast } from "./states.js";

/** @returns {Record<string, string>} */
export function banKinds() {
  return {
    clientid: t("Client id"),
    username: t("User name"),
    peerhost: t("IP address"),
    peerhost_net: t("Network"),
    clientid_re: t("Client id pattern"),
    username_re: t("User name pattern"),
  };
}

/**
 * The node's refusal of an address, a network or a pattern, as an error of its field.
 * @param {unknown} error
 * @param {string} kind
 */
function besideValue(error, kind) {
  if (!(error instanceof APIError) || error.status !== 400 || /^(until|ban limit)/.test(error.message)) return error;
  if (kind === "peerhost") return fieldError("who", t("Enter an IP address, such as 192.0.2.7."));
  if (kind === "peerhost_net") return fieldError("who", t("Enter a network, such as 192.0.2.0/24."));
  if (!kind.endsWith("_re")) return error;
  return fieldError("who", t("This is not a valid regular expression: {reason}", { reason: error.message }));
}

/**
 * @param {string | null} clientId null asks whom to ban
 * @param {() => void} refresh
 */
export function confirmBan(clientId, refresh) {
  const [kind, who, reason] = [
    select(banKinds(), "clientid"),
    input({ class: "mono", required: true, value: clientId, "data-path": "who" }),
    input(),
  ];
  const seconds = select(
    [
      ["3600", t("1 hour")],
      ["86400", t("1 day")],
      ["604800", t("7 days")],
      ["", t("Forever")],
    ],
    "3600",
  );
  confirm({
    title: clientId === null ? t("Ban clients") : t("Ban {id}", { id: clientId }),
    verb: t("Ban"),
    isDestructive: true,
    content: [
      h("p", {}, t("A ban ends the matching sessions and refuses their connections.")),
      clientId === null && h("div", { class: "fields" }, field(t("Ban by"), kind), field(t("Value"), who)),
      field(t("Duration"), seconds),
      field(t("Reason"), reason),
    ],
    async action() {
      const until = seconds.value ? Math.round(Date.now() / 1000) + Number(seconds.value) : "infinity";
      await post("banned", { as: kind.value, who: clientId ?? who.value, reason: reason.value, until })
        .catch(ifTaken("who", t("It is banned already.")))
        .catch((error) => Promise.reject(besideValue(error, kind.value)));
      refresh();
      announce(t("Banned."));
    },
  });
}

/**
 * @param {Ban} ban
 * @param {() => void} refresh
 * @param {import("../core/dom.js").Attributes} [attributes]
 */
export function unbanButton({ as: kind, who }, refresh, attributes) {
  const lift = async () => {
    await operate("banned.del", [{ kind, who }]);
    refresh();
    toast("good", t("The ban is lifted."));
  };
  return button(t("Unban"), lift, attributes);
}
