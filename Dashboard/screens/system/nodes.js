// Listeners, and one node's details and settings.

import { get, post } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, bytes, duration, number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { href, queryString } from "../../core/router.js";
import { addressOf } from "../../components/addresses.js";
import { codeBlock } from "../../components/code.js";
import { healthBadge, healthNotice } from "../../components/health.js";
import { card, padded, properties } from "../../components/layout.js";
import { loginCell } from "../../components/logins.js";
import { liveRegion } from "../../components/states.js";
import { table } from "../../components/table.js";
import { members } from "../overview/health.js";
import { entries } from "../overview/nodes.js";

/** @param {Listener[]} listeners */
function problems(listeners) {
  const notices = listeners
    .filter(({ health }) => health.next)
    .map(({ id, health }) => healthNotice(health, h("strong", {}, id)));
  return notices.length > 0 && padded(notices);
}

/** @param {Page} page */
export function listenerList({ signal }) {
  /** @param {Listener[]} listeners */
  const view = (listeners) => [
    problems(listeners),
    table(t("Listeners"), listeners, [
      [t("Address"), (listener) => h("strong", { class: "mono" }, addressOf(listener).url)],
      [t("Health"), ({ health }) => healthBadge(health)],
      [t("Login"), loginCell, "grow"],
      [t("Listener"), ({ id }) => id, "wide"],
      ["bind", ({ bind }) => h("span", { class: "mono" }, bind), "wide"],
      [t("Connections"), (listener) => number(listener.status.current_connections), "number wide"],
      [
        t("Limit"),
        ({ status: { max_connections: limit } }) => (typeof limit === "number" ? number(limit) : NONE),
        "number wide",
      ],
    ]),
  ];
  const footer = h("p", { class: "card-footer" }, t("Listeners are set in each node's sluice.yaml."));
  return card("", null, liveRegion(signal, (run) => get("listeners", {}, run), view).element, footer);
}

/** @param {import("../overview/health.js").ClusterNode} node */
function nodeProperties({ role, version, address, alive, lag, status: own }) {
  const share = (/** @type {number | null | undefined} */ part, /** @type {number | null | undefined} */ whole) =>
    `${bytes(part)} / ${bytes(whole)}`;
  return properties([
    [t("Role"), role === "core" ? t("Core") : t("Replicant")],
    [t("Version"), version],
    [t("Address"), address || NONE],
    [t("Uptime"), duration(own?.uptime_ms)],
    [t("Connections"), number(own?.connections)],
    [t("Sessions"), number(own?.sessions)],
    [t("Memory"), share(own?.memory, own?.memory_total)],
    [t("Free disk"), share(own?.disk_free, own?.disk_total)],
    [t("Settings behind by"), entries(alive ? lag : null)],
    [t("Sessions behind by"), entries(own?.session_log?.lag)],
  ]);
}

/** @param {Page} page */
export function nodeDetails({ query, signal }) {
  const chosen = query.get("node");
  /** @param {Overview} overview */
  const view = (overview) => {
    const nodes = members(overview);
    const node = nodes.find((each) => each.node === (chosen ?? overview.node));
    const link = (/** @type {string} */ name) =>
      h(
        "a",
        {
          class: "button",
          href: href("system", "", { tab: "nodes", node: name }),
          "aria-current": name === node?.node && "true",
        },
        name,
      );
    return [
      nodes.length > 1 &&
        h(
          "div",
          { class: "row" },
          nodes.map((each) => link(each.node)),
        ),
      node && nodeProperties(node),
    ];
  };
  const details = liveRegion(signal, (run) => get("overview", {}, run), view, 5000);
  const settings = liveRegion(
    signal,
    (run) => post(`operations/conf.show${queryString({ node: chosen })}`, {}, run),
    ({ yaml }) => codeBlock(yaml.replace(/ {2,}(# .*)$/gm, "  $1")),
    30000,
  );
  return h(
    "div",
    { class: "columns wide-right" },
    card(chosen ?? t("This node"), null, padded(details.element)),
    card(t("Settings"), null, padded(settings.element)),
  );
}
