// Where devices connect.

import { get } from "../core/api.js";
import { h } from "../core/dom.js";
import { shellWord } from "../core/format.js";
import { t } from "../core/i18n.js";
import { codeBlock } from "./code.js";
import { liveRegion } from "./states.js";

/** @type {Record<string, string>} */
const SCHEMES = { tcp: "mqtt", ssl: "mqtts", ws: "ws", wss: "wss" };

/**
 * A listener on all interfaces is taken to be reachable under the dashboard's host name.
 * @param {Listener} listener
 */
export function addressOf({ type, bind }) {
  const [, bound = "", port = bind] = /^(.*):(\d+)$/.exec(bind) ?? [];
  const host = ["", "0.0.0.0", "[::]", "::"].includes(bound) ? location.hostname : bound;
  return {
    host,
    port,
    url: `${SCHEMES[type] ?? type}://${host}:${port}`,
    isLoopback: /^(127\.|\[?::1\]?$)/.test(bound),
  };
}

/** @param {Listener[]} listeners */
function view(listeners) {
  const running = listeners.filter(({ node_status: nodes }) => nodes.some(({ status }) => status.running));
  if (!running.length) return h("p", {}, t("No listener is running."));
  const addresses = running.map(addressOf);
  const plain = addresses[running.findIndex(({ type }) => type === "tcp")];
  return [
    h(
      "div",
      { class: "row" },
      addresses.map(({ url }) => h("code", {}, url)),
    ),
    plain &&
      codeBlock(
        `mosquitto_pub -h ${shellWord(plain.host)} -p ${plain.port} -u USER -P PASSWORD -t demo/hello -m hello`,
      ),
    h(
      "small",
      { class: "muted" },
      addresses.every(({ isLoopback }) => isLoopback)
        ? t(
            "Only the broker's own machine reaches these addresses. For other machines, require a login, then set a listener's bind in sluice.yaml and restart.",
          )
        : t("Behind a load balancer, use its address instead."),
    ),
  ];
}

/** @param {AbortSignal} signal */
export function deviceAddresses(signal) {
  return liveRegion(signal, (run) => get("listeners", {}, run), view, 30000).element;
}
