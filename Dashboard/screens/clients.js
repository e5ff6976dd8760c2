// The list of clients, searched and paged by the nodes.

import { get } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { NONE, number, protocol, time } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { filterBar, searchInput, select } from "../components/form.js";
import { healthBadge, healthFilter } from "../components/health.js";
import { card, pageHeader } from "../components/layout.js";
import { clientLink } from "../components/links.js";
import { badge, emptyState, liveRegion, missingNodes } from "../components/states.js";
import { pager, paging, table } from "../components/table.js";

const FILTERS = ["like_clientid", "like_username", "ip_address", "conn_state", "health", "minutes"];

/** @param {MQTTClient[]} clients */
export function clientTable(clients) {
  return table(t("Clients"), clients, [
    [t("Client id"), (client) => h("strong", {}, clientLink(client.clientid))],
    [t("State"), (client) => (client.connected ? badge("good", t("Connected")) : badge("neutral", t("Offline")))],
    [t("Health"), (client) => healthBadge(client.health)],
    [t("User"), (client) => h("span", { class: "clip" }, client.username ?? NONE), "wide"],
    [t("Address"), (client) => client.ip_address || NONE, "wide"],
    [t("Node"), (client) => client.node, "wide"],
    [t("Protocol"), (client) => protocol(client.proto_ver), "wide"],
    [t("Subscriptions"), (client) => number(client.subscriptions_cnt), "number wide"],
    [t("Queue"), (client) => number(client.mqueue_len), "number"],
    [
      t("Connected since"),
      (client) => (client.connected ? time(Date.parse(client.connected_at)).slice(0, -4) : NONE),
      "number wide",
    ],
  ]);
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
  const load = (/** @type {AbortSignal} */ signal) => {
    const { minutes, ...filters } = Object.fromEntries(FILTERS.map((name) => [name, page.query.get(name)]));
    const since = Number(minutes) > 0 ? new Date(Date.now() - Number(minutes) * 60000).toISOString() : null;
    return get("clients", { ...paging(page), ...filters, gte_connected_at: since }, signal);
  };
  const list = liveRegion(
    page.signal,
    load,
    (/** @type {Listing<MQTTClient>} */ clients) => [
      missingNodes(clients.meta.missing_nodes),
      clients.data.length ? clientTable(clients.data) : noClients(page.query),
      pager(page, clients, refresh),
    ],
    5000,
  );
  const refresh = () => list.refresh();
  const states = { "": t("Any state"), connected: t("Connected"), disconnected: t("Offline") };
  const periods = [
    ["", t("Any time")],
    ["15", t("Last 15 minutes")],
    ["60", t("Last hour")],
    ["1440", t("Last 24 hours")],
  ];
  replace(
    page.root,
    pageHeader(t("Clients")),
    card(
      "",
      null,
      filterBar(
        page,
        refresh,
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
