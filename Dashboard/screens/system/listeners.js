// The listeners, with their address, state and certificate on each node.

import { get } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { number, timestamp } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { boundURL } from "../../components/addresses.js";
import { openDialog } from "../../components/dialog.js";
import { button } from "../../components/form.js";
import { byHealth, healthBadge, healthRank, healthText } from "../../components/health.js";
import { card } from "../../components/layout.js";
import { loginCell } from "../../components/logins.js";
import { listenerRefusals } from "../../components/refusals.js";
import { badge } from "../../components/states.js";
import { listTable } from "../../components/table.js";

/**
 * @param {Listener} listener
 * @param {NodeListener} on
 */
function certificate({ type }, { details }) {
  const day = (/** @type {string} */ time) => ({ date: timestamp(Date.parse(time)).slice(0, 10) });
  if (details?.public_certificate) {
    const { expires_at: end } = details.public_certificate;
    return end
      ? t("The certificate that clients see is valid until {date}.", day(end))
      : t("Clients see the proxy's certificate, whose expiry date this node does not know.");
  }
  if (type !== "ssl" && type !== "wss") return null;
  if (!details?.certificate_expires_at) return t("Its certificate's expiry date is unknown.");
  return t("Its certificate is valid until {date}.", day(details.certificate_expires_at));
}

/** @param {Listener} listener */
function nodeLines(listener) {
  const { node_status: statuses, login } = listener;
  const silent = login.unknown_nodes.filter((name) => !statuses.some(({ node }) => node === name));
  const isCluster = statuses.length + silent.length > 1;
  const line = (/** @type {NodeListener} */ on) => {
    const urls = on.details?.public_urls;
    const notes = [
      urls && t("Clients connect to {urls}.", { urls: urls.join(t(", ")) }),
      certificate(listener, on),
      on.details?.proxy_protocol === "on" && t("It accepts only connections from a proxy."),
    ];
    return h(
      "li",
      {},
      h(
        "div",
        { class: "row" },
        isCluster && h("span", {}, on.node),
        h("code", {}, boundURL(listener, on)),
        on.status.running ? badge("neutral", t("Listening")) : badge("warning", t("Stopped")),
      ),
      notes.some(Boolean) && h("small", { class: "below muted" }, notes.filter(Boolean).join(" ")),
    );
  };
  const unknown = (/** @type {string} */ node) =>
    h("li", {}, h("div", { class: "row" }, h("span", {}, node), badge("warning", t("Did not answer"))));
  return h("ul", { class: "listener-nodes" }, statuses.map(line), silent.map(unknown));
}

/** @param {Listener} listener */
function refusalsButton({ id, refusals }) {
  const { causes, unknown_nodes: unknown } = refusals;
  if (!causes.length) return null;
  const show = () => openDialog(t("Refusals of {listener}", { listener: id }), listenerRefusals(refusals));
  const label = t("{n} refusal|{n} refusals", { n: causes.reduce((sum, { count }) => sum + count, 0) });
  return h("small", { class: "below" }, button([unknown.length > 0 && "≥ ", label], show, { class: "link" }));
}

/** @param {Listener} listener */
function healthCell(listener) {
  const { health } = listener;
  return [
    healthBadge(health),
    health.next && h("small", { class: "below cause" }, healthText(health)),
    refusalsButton(listener),
  ];
}

/** @param {Listener} listener */
function connections({ status: { current_connections: count, max_connections: limit } }) {
  return [
    number(count),
    typeof limit === "number" && h("small", { class: "below muted" }, t("Limit"), " ", number(limit)),
  ];
}

/** @param {Page} page */
export function listenerList(page) {
  const list = listTable(page, {
    label: t("Listeners"),
    load: (signal) => /** @type {Promise<Listener[]>} */ (get("listeners", {}, signal)),
    states: /** @type {import("../../components/state-filter.js").States<Listener>} */ (byHealth()),
    columns: [
      [t("Listener"), ({ id }) => h("strong", {}, id), "", ["id", ({ id }) => id]],
      [t("Health"), healthCell, "grow", ["health", healthRank]],
      [t("Address"), nodeLines, "grow"],
      [t("Login"), loginCell, "grow"],
      [t("Connections"), connections, "number wide", ["connections", ({ status }) => status.current_connections]],
    ],
    empty: () => h("p", { class: "padded muted" }, t("No listener is running.")),
  });
  list.element.classList.add("listeners");
  return card(
    "",
    null,
    list.element,
    h("p", { class: "card-footer" }, t("Listeners are set in each node's sluice.yaml.")),
  );
}
