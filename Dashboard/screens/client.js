// One client: its session, if it has one, and its timeline. The id goes in queries, since it may contain any character.

import { get, post, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { NONE, bytes, duration, number, protocol, timestamp } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { confirmBan, unbanButton } from "../components/bans.js";
import { confirm } from "../components/dialog.js";
import { button } from "../components/form.js";
import { healthBadge, healthNotice } from "../components/health.js";
import { card, figure, padded, pageHeader, properties } from "../components/layout.js";
import { topicLink } from "../components/links.js";
import { refusalList } from "../components/refusals.js";
import { badge, liveRegion, missingNodes } from "../components/states.js";
import { splitStream } from "../components/streams.js";
import { table } from "../components/table.js";
import { clientTimeline } from "./client/timeline.js";

const MAX_SUBSCRIPTIONS = 100;

/**
 * @param {string} id
 * @param {() => void} refresh
 */
function confirmKick(id, refresh) {
  confirm({
    title: t("Kick {id}", { id }),
    verb: t("Kick"),
    isDestructive: true,
    content: h(
      "p",
      {},
      t("This ends its connection and its session, and drops its queued messages. It can connect again."),
    ),
    action: () => post("clients/kickout/bulk", [id]).then(refresh),
  });
}

/** @param {MQTTClient} client */
function counters(client) {
  return h(
    "div",
    { class: "figures" },
    figure(t("Published"), number(client.recv_msg), { note: bytes(client.recv_oct) }),
    figure(t("Denied"), number(client["recv_msg.denied"])),
    figure(t("Delivered"), number(client.send_msg), { note: bytes(client.send_oct) }),
    figure(t("In flight"), number(client.inflight_cnt)),
    figure(t("Queue"), number(client.mqueue_len)),
    figure(t("Dropped"), number(client["send_msg.dropped"]), {
      href: href("messages", "", { client: client.clientid, event: "delivery.dropped", range: "24h" }),
    }),
  );
}

/** @param {Subscription} subscription */
function subscriptionFilter({ topic: filter }) {
  const { topic, mark } = splitStream(filter);
  return [topicLink(topic, filter), mark];
}

/**
 * @param {MQTTClient} client
 * @param {Subscription[]} subscriptions
 */
function details(client, subscriptions) {
  const more = client.subscriptions_cnt - subscriptions.length;
  return [
    client.refusals.length ? card(t("Latest refusals"), null, padded(refusalList(client.refusals))) : null,
    card(
      t("Session"),
      null,
      padded(
        properties([
          [t("User"), client.username ?? NONE],
          [t("Address"), client.ip_address ? `${client.ip_address}:${client.port}` : NONE],
          [t("Node"), client.node],
          [t("Listener"), client.listener ?? NONE],
          [t("Protocol"), protocol(client.proto_ver)],
          [t("Keep alive"), client.keepalive ? t("{seconds} s", { seconds: client.keepalive }) : NONE],
          [
            t("Session expiry"),
            client.expiry_interval ? duration(client.expiry_interval * 1000) : t("With the connection"),
          ],
          [t("Connected since"), client.connected ? timestamp(Date.parse(client.connected_at)) : NONE],
        ]),
      ),
    ),
    card(
      t("Subscriptions"),
      null,
      subscriptions.length
        ? table(t("Subscriptions"), subscriptions, [
            [t("Topic filter"), subscriptionFilter],
            ["QoS", ({ qos }) => qos, "number"],
          ])
        : h("p", { class: "padded muted" }, t("None")),
      more > 0 && h("p", { class: "card-footer" }, t("and {n} more", { n: more })),
    ),
  ];
}

/** @param {Page} page */
export function render(page) {
  const { root, id, signal } = page;
  const header = h("div", { class: "stack" });
  const timeline = clientTimeline(page);
  /** @returns {Promise<[Listing<MQTTClient>, Listing<Subscription>, Listing<Ban>]>} */
  const load = (/** @type {AbortSignal} */ run) =>
    Promise.all([
      get("clients", { clientid: id }, run),
      get("subscriptions", { clientid: id, limit: MAX_SUBSCRIPTIONS }, run),
      get("banned", { clientid: id }, run),
    ]);
  const refresh = () => {
    current.refresh();
    timeline.refresh();
  };
  /**
   * @param {Child} state
   * @param {MQTTClient} [client]
   * @param {Ban} [ban]
   */
  const drawHeader = (state, client, ban) =>
    patch(
      header,
      pageHeader(id, {
        parent: [t("Clients"), href("clients")],
        summary: h(
          "span",
          { class: "row" },
          state,
          client && healthBadge(client.health),
          ban && [badge("bad", t("Banned")), ban.reason],
        ),
        actions: session.isAdministrator && [
          client && button(t("Kick"), () => confirmKick(id, refresh)),
          h("a", { class: "button", href: href("access", "", { tab: "check", clientid: id }) }, t("Check access")),
          ban ? unbanButton(ban, refresh) : button(t("Ban"), () => confirmBan(id, refresh)),
        ],
      }),
      client?.health.next && healthNotice(client.health),
      client && counters(client),
    );
  const current = liveRegion(
    signal,
    load,
    ([
      {
        data: [client],
        meta,
      },
      subscriptions,
      bans,
    ]) => {
      drawHeader(
        client?.connected ? badge("good", t("Connected")) : badge("neutral", client ? t("Offline") : t("No session")),
        client,
        bans.data[0],
      );
      return [
        missingNodes(meta.missing_nodes),
        client
          ? details(client, subscriptions.data)
          : card(
              t("Session"),
              null,
              h("p", { class: "padded muted" }, t("The client is not connected and has no persistent session.")),
            ),
      ];
    },
  );
  drawHeader(null);
  replace(root, header, h("div", { class: "columns wide-left" }, timeline.element, current.element));
}
