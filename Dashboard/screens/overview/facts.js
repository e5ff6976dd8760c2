// What the nodes have measured about themselves.

import { h } from "../../core/dom.js";
import { NONE, duration } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { badge } from "../../components/states.js";
import { table } from "../../components/table.js";
import { entries } from "./nodes.js";

/** @typedef {import("./health.js").ClusterNode} ClusterNode */

/** @param {Facts["faults"][number]} fault */
function faultName({ kind, message }) {
  /** @type {Record<string, string>} */
  const names = {
    disk_failed: t("Storage failed"),
    disk_full: t("Disk full"),
    disk_stalled: t("Disk stalled"),
    stalled: t("Thread stalled"),
    unlinked: t("Broken link"),
    cut_off: t("Cut off from the leader"),
    stale: t("Not applying changes"),
    lagging: t("Lagging"),
    clock: t("Wrong clock"),
    isolated: t("Isolated"),
  };
  return names[kind] ?? message;
}

/** @param {Facts | undefined} facts */
function faults(facts) {
  if (!facts) return badge("neutral", t("Unknown"));
  if (!facts.faults.length) return badge("good", t("No faults"));
  const tone = facts.suspended.includes("serve") ? "bad" : "warning";
  return facts.faults.map((fault) => h("span", { title: fault.message }, badge(tone, faultName(fault))));
}

/** @param {Facts | undefined} facts */
function disk(facts) {
  /** @type {Record<string, string>} */
  const names = { ok: t("Working"), slow: t("Slow"), stalled: t("Stalled"), full: t("Full"), failed: t("Failed") };
  return facts ? (names[facts.disk] ?? facts.disk) : NONE;
}

/** @param {number | null | undefined} skew in milliseconds */
function clock(skew) {
  if (skew == null) return NONE;
  if (Math.abs(skew) < 1000) return t("In sync");
  const time = duration(Math.abs(skew));
  return skew > 0 ? t("{time} ahead", { time }) : t("{time} behind", { time });
}

/**
 * @param {string[] | undefined} missing
 * @param {number} others
 */
function links(missing, others) {
  if (!missing) return NONE;
  return [
    `${others - missing.length}/${others}`,
    missing.length > 0 && h("small", { class: "below" }, t("Missing: {nodes}", { nodes: missing.join(", ") })),
  ];
}

/** @param {ClusterNode[]} nodes */
export function factTable(nodes) {
  const others = nodes.length - 1;
  return table(t("Links, disks and clocks"), nodes, [
    [t("Node"), (node) => h("strong", {}, node.node)],
    [t("Faults"), (node) => faults(node.facts)],
    [t("Links in"), (node) => links(node.facts?.missing_inbound, others), "wide"],
    [t("Links out"), (node) => links(node.facts?.missing_outbound, others), "wide"],
    [t("Disk"), (node) => disk(node.facts), "wide"],
    [t("Sync time"), (node) => duration(node.facts?.sync_ms), "number wide"],
    [t("Pauses in 30 s"), (node) => duration(node.facts?.paused_ms), "number wide"],
    [t("Clock"), (node) => clock(node.facts?.clock_skew_ms), "wide"],
    [t("Settings behind by"), (node) => entries(node.facts?.lag ?? node.lag), "number wide"],
    [t("Sessions behind by"), (node) => entries(node.facts?.session_lag ?? node.status?.session_log?.lag), "number wide"],
    [t("Age of the data"), (node) => duration(node.facts?.age_ms), "number wide"],
  ]);
}
