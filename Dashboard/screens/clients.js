// The list of clients, searched and paged by the nodes.

import { get } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { NONE, number, protocol, time } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { filterBar, searchInput, select } from "../components/form.js";
import { healthBadge, healthFilter, healthRank } from "../components/health.js";
import { card, pageHeader } from "../components/layout.js";
import { clientLink } from "../components/links.js";
import { badge, emptyState } from "../components/states.js";
import { pagedTable } from "../components/table.js";

const FILTERS = ["like_clientid", "like_username", "ip_address", "conn_state", "health", "minutes"];

/** @returns {import("../components/table.js").Column<MQTTClient>[]} */
export function clientColumns() {
  const since = (/** @type {MQTTClient} */ client) => (client.connected ? Date.parse(client.connected_at) : null);
  return [
    [t("Client id"), (client) => h("strong", {}, clientLink(client.clientid)), "", ["id", (client) => client.clientid]],
    [
      t("State"),
      (client) => (client.connected ? badge("good", t("Connected")) : badge("neutral", t("Offline"))),
      "",
      ["state", (client) => Number(client.connected)],
    ],
    [t("Health"), (client) => healthBadge(client.health), "", ["health", healthRank]],
    [
      t("User"),
      (client) => h("span", { class: "clip" }, client.username ?? NONE),
      "wide",
      ["user", (client) => client.username],
    ],
    [t("Address"), (client) => client.ip_address || NONE, "wide", ["address", (client) => client.ip_address]],
    [t("Node"), (client) => client.node, "wide", ["node", (client) => client.node]],
    [t("Protocol"), (client) => protocol(client.proto_ver), "wide extra"],
    [
      t("Subscriptions"),
      (client) => number(client.subscriptions_cnt),
      "number wide",
      ["subscriptions", (client) => client.subscriptions_cnt],
    ],
    [t("Queue"), (client) => number(client.mqueue_len), "number", ["queue", (client) => client.mqueue_len]],
    [
      t("Connected since"),
      (client) => (client.connected ? time(Date.parse(client.connected_at)).slice(0, -4) : NONE),
      "number wide",
      ["since", since],
    ],
  ];
}

/** @param {URLSearchParams} query */
function noClients(query) {
  if (!FILTERS.some((name) => query.has(name))) {
    return emptyState(
      "clients",
      t("No clients"),
      t("A device appears here when it connects."),
      h("a", { class: "button", href: href("access") }, t("Connect a device")),
    );
  }
  const id = query.get("like_clientid");
  return emptyState(
    "search",
    t("No client matches"),
    t("A client whose session has ended is not listed, but it has a timeline."),
    id && h("a", { href: href("clients", id) }, t("Open the timeline of {id}", { id })),
  );
}

/** @param {Page} page */
export function render(page) {
  const list = pagedTable(page, {
    label: t("Clients"),
    columns: clientColumns(),
    load: (query, signal) => {
      const { minutes, ...filters } = Object.fromEntries(FILTERS.map((name) => [name, page.query.get(name)]));
      const since = Number(minutes) > 0 ? new Date(Date.now() - Number(minutes) * 60000).toISOString() : null;
      return get("clients", { ...query, ...filters, gte_connected_at: since }, signal);
    },
    empty: () => noClients(page.query),
  });
  const states = { "": t("Any state"), connected: t("Connected"), disconnected: t("Offline") };
  const periods = [
    ["", t("Any time")],
    ["15", t("Last 15 minutes")],
    ["60", t("Last hour")],
    ["1440", t("Last 24 hours")],
  ];
  replace(
    page.root,
    pageHeader(t("Clients"), {
      actions: h("a", { class: "button", href: href("access", "", { tab: "refusals" }) }, t("Refusals")),
    }),
    card(
      "",
      null,
      filterBar(
        page,
        list.refresh,
        searchInput("like_clientid", t("Client id")),
        searchInput("like_username", t("User name")),
        searchInput("ip_address", t("IP address")),
        select(states, "", { name: "conn_state", "aria-label": t("State") }),
        healthFilter(),
        select(periods, "", { name: "minutes", "aria-label": t("Connected since") }),
      ),
      list.element,
    ),
  );
}
