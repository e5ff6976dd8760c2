// One node's details and settings.

import { get } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, bytes, duration, number } from "../../core/format.js";
import { operateOn } from "../../core/gather.js";
import { t } from "../../core/i18n.js";
import { href } from "../../core/router.js";
import { codeBlock } from "../../components/code.js";
import { card, padded, properties } from "../../components/layout.js";
import { liveRegion } from "../../components/states.js";
import { members } from "../overview/health.js";
import { entries } from "../overview/nodes.js";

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
    (run) => operateOn(chosen, "conf.show", {}, run),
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
