// Where devices connect, and a command that each listener accepts.

import { get, operate } from "../core/api.js";
import { h } from "../core/dom.js";
import { shellWord } from "../core/format.js";
import { t } from "../core/i18n.js";
import { codeBlock } from "./code.js";
import { liveRegion } from "./states.js";

/**
 * @typedef {object} Address
 * @property {Listener} listener
 * @property {NodeListener} on
 * @property {string[]} urls of one scheme; a command uses the first
 * @property {boolean} isPublic whether the configuration names them, as those of a proxy
 */

/** @type {Record<string, string>} */
const SCHEMES = { tcp: "mqtt", ssl: "mqtts", ws: "ws", wss: "wss" };
const ALL_INTERFACES = ["", "0.0.0.0", "[::]", "::"];

/** @param {string} bind */
function parts(bind) {
  if (bind.startsWith("unix:")) return { path: bind.slice("unix:".length), host: "", port: "" };
  const [, host = "", port = bind] = /^(.*):(\d+)$/.exec(bind) ?? [];
  return { path: "", host, port };
}

/**
 * @param {Listener} listener
 * @param {NodeListener} on
 * @param {string} [host] instead of the one that it is bound to
 */
export function boundURL({ type }, { bind, details }, host = parts(bind).host) {
  const { path, port } = parts(bind);
  return path ? bind : `${SCHEMES[type] ?? type}://${host}:${port}${details?.websocket_path ?? ""}`;
}

/**
 * On the dashboard's node if it listens there, and else on another. Without public addresses, all interfaces are taken
 * to be reachable under the dashboard's host name, or under the host in the other node's name.
 * @param {Listener} listener
 * @param {string} self
 * @returns {Address[]} empty if it is stopped everywhere
 */
function addressOf(listener, self) {
  const running = listener.node_status.filter(({ status }) => status.running);
  const on = running.find(({ node }) => node === self) ?? running[0];
  if (!on) return [];
  const named = on.details?.public_urls ?? [];
  const groups = Object.values(SCHEMES).map((scheme) => named.filter((url) => url.startsWith(`${scheme}://`)));
  if (named.length) return groups.filter((urls) => urls.length).reverse().map((urls) => ({ listener, on, urls, isPublic: true }));
  const { host } = parts(on.bind);
  const machine = on.node === self ? location.hostname : on.node.replace(/^.*@/, "");
  return [{ listener, on, urls: [boundURL(listener, on, ALL_INTERFACES.includes(host) ? machine : host)], isPublic: false }];
}

/**
 * The options of mosquitto_pub for the first authenticator that it can satisfy.
 * @param {NodeLogin} login
 * @param {Definition[]} authenticators the node's
 * @returns {string[] | null} null if there is none
 */
function credentials({ state, reason, authenticators: ids }, authenticators) {
  if (state === "open") return [];
  const id = ids.find((each) => /^(password_based|jwt)/.test(each));
  if (!id) return null;
  const settings = reason === "node_authenticators" ? authenticators.find((each) => each.id === id) : undefined;
  if (id === "jwt") return [settings?.from === "username" ? "-u TOKEN" : "-u USER -P TOKEN"];
  return [settings?.user_id_type === "clientid" ? "-i USER -u USER -P PASSWORD" : "-u USER -P PASSWORD"];
}

/**
 * A command that the listener accepts, or why there is none.
 * @param {Address} address
 * @param {Definition[]} authenticators
 * @param {string} topic
 */
function instructions({ listener: { type }, on: { login, details }, urls: [url], isPublic }, authenticators, topic) {
  const [, scheme = "", place = url] = /^(\w+):\/\/([^/]*)/.exec(url) ?? [];
  const note = (/** @type {string} */ text) => h("small", { class: "muted" }, text);
  if (!login || !details) return null;
  if (login.state === "closed") return note(t("It refuses every client until there is an authenticator."));
  if (details.proxy_protocol === "on" && !isPublic)
    return note(t("It accepts only connections from a proxy. Connect to the proxy's address."));
  if (details.websocket_path !== undefined) return note(t("Connect with an MQTT client that speaks WebSocket."));
  const [usesTLS, { path, host, port }] = [scheme ? scheme === "mqtts" : type === "ssl", parts(place)];
  const options = credentials(login, authenticators);
  const isByCertificate = !options && usesTLS && login.authenticators.includes("client_certificate");
  if (!options && !isByCertificate)
    return note(t("It needs a client with SCRAM, or a client certificate from a proxy."));
  const words = [
    "mosquitto_pub",
    path ? `--unix ${shellWord(path)}` : `-h ${shellWord(host.replace(/^\[(.*)\]$/, "$1"))} -p ${port}`,
    usesTLS && "--cafile ca.pem",
    (details.needs_client_certificate || isByCertificate) && "--cert client.pem --key client.key",
    ...(options ?? []),
    `-t ${topic} -m hello`,
  ];
  return [
    codeBlock(words.filter(Boolean).join(" ")),
    usesTLS &&
      note(t("ca.pem is the CA that signed the listener's certificate. The host must be a name in that certificate.")),
  ];
}

/** @param {[Listener[], Definition[], { node: string, is_from_init?: boolean }]} answers */
function view([listeners, authenticators, { node: self, is_from_init: isFromInit }]) {
  // The access rules of `sluice init` give a device only its own topics.
  const topic = isFromInit ? "devices/USER/hello" : "demo/hello";
  const addresses = listeners.flatMap((listener) => addressOf(listener, self));
  if (!addresses.length) return h("p", {}, t("No listener is running."));
  const isLocal = (/** @type {Address} */ { on }) => /^(127\.|\[?::1\]?:\d+$|unix:)/.test(on.bind);
  const needsNoAdvice = addresses.some(({ on, isPublic }) => isPublic || on.details?.proxy_protocol === "on");
  const item = (/** @type {Address} */ address) =>
    h(
      "div",
      { class: "stack tight" },
      address.urls.map((url) => h("div", {}, h("code", { class: "wrap" }, url))),
      instructions(address, authenticators, topic),
    );
  const advice = addresses.every(isLocal)
    ? t(
        "Only the broker's own machine reaches these addresses. For other machines, require a login, then set a listener's bind in sluice.yaml and restart.",
      )
    : t("Behind a load balancer, use its address instead.");
  return [addresses.map(item), !needsNoAdvice && h("small", { class: "muted" }, advice)];
}

/** @param {AbortSignal} signal */
export function deviceAddresses(signal) {
  const load = (/** @type {AbortSignal} */ run) =>
    Promise.all([get("listeners", {}, run), get("authentication", {}, run), operate("node.info", {}, run)]);
  return liveRegion(signal, load, view, 30000);
}
