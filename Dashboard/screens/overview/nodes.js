// The node table, and draining, removing and adding nodes.

import { operate, request, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, bytes, duration, number, shellWord } from "../../core/format.js";
import { operateOn } from "../../core/gather.js";
import { t } from "../../core/i18n.js";
import { status } from "../../core/status.js";
import { codeBlock } from "../../components/code.js";
import { confirm, openDialog } from "../../components/dialog.js";
import { button, field, input } from "../../components/form.js";
import { badge, notice } from "../../components/states.js";
import { table } from "../../components/table.js";
import { members, tolerance, votes } from "./health.js";

/** @typedef {import("./health.js").ClusterNode} ClusterNode */
/** @typedef {import("../../components/table.js").Column<ClusterNode>} Column */
/** @typedef {"uptime_ms" | "connections" | "cpu_percent" | "memory" | "disk_free"} Figure */

/** @param {number | null | undefined} n of a log */
export function entries(n) {
  return n == null ? NONE : t("{n} entry|{n} entries", { n });
}

/** @param {ClusterNode} node */
function isDraining(node) {
  return !!node.status && node.status.drain.state !== "disabled";
}

/** @param {ClusterNode} node */
function state(node) {
  if (!node.status) return badge("bad", node.state === "down" ? t("Down") : t("Not answering"));
  if (node.state === "failed") return badge("bad", t("Failed"));
  if (node.state === "unfit") return badge("bad", t("Unfit"));
  const { state: phase, clients, moved } = node.status.drain;
  if (phase === "prohibiting") return badge("warning", t("Drained"));
  if (!isDraining(node)) return badge("good", t("Running"));
  return h(
    "span",
    { class: "row" },
    badge("warning", t("Draining")),
    h("progress", { max: moved + clients || 1, value: moved, "aria-label": t("Draining") }),
    h("small", { class: "muted" }, t("{n} left", { n: clients })),
  );
}

/**
 * @param {string} operation
 * @param {ClusterNode} node
 * @param {object} [body]
 */
async function runOn(operation, { node }, body) {
  await operateOn(node, operation, body);
  status.refresh();
}

/** @param {ClusterNode} node */
function drain(node) {
  confirm({
    title: t("Drain {node}", { node: node.node }),
    verb: t("Drain"),
    action: () => runOn("node.drain", node, { close_listeners: true }),
    content: h("p", {}, t("Its clients move to the other nodes. It accepts no clients until you end the drain.")),
  });
}

/**
 * @param {ClusterNode} node
 * @param {ClusterNode[]} nodes
 */
function remove(node, nodes) {
  const rest = nodes.filter((other) => other !== node);
  const cores = rest.filter(({ role }) => role === "core").length;
  const spare = tolerance(rest, rest.filter(votes).length);
  const name = input({ required: true });
  confirm({
    title: t("Remove {node}", { node: node.node }),
    verb: t("Remove"),
    isDestructive: true,
    content: [
      notice(
        "warning",
        t("Data that only this node has is lost."),
        " ",
        spare < 0
          ? t("Too few of the remaining core nodes are answering for a quorum.")
          : node.role === "core"
            ? t("Core nodes left: {cores}. The cluster will survive the loss of {spare} of them.", { cores, spare })
            : t("The quorum is not affected."),
      ),
      field(t("Type the node's name to confirm"), name),
    ],
    async action() {
      if (name.value.trim() !== node.node) throw new Error(t("The name is {node}.", { node: node.node }));
      await request("DELETE", `cluster/${encodeURIComponent(node.node)}/force_leave${node.isDown ? "" : "?live=true"}`);
      status.refresh();
    },
  });
}

/** @param {boolean} isCluster */
function setupSteps(isCluster) {
  if (!isCluster)
    return [h("p", {}, t("A setup for one node cannot grow. For a cluster, create one with sluice init --core."))];
  return [
    h(
      "p",
      {},
      t("Run one of these beside the folder sluice-setup. It writes the new node's files, and prints the next steps."),
    ),
    codeBlock("sluice init add --replicant HOST"),
    codeBlock("sluice init add --core HOST"),
  ];
}

/** @param {Overview} overview */
export async function showJoinCommand(overview) {
  const core = overview.cluster.nodes?.find(({ role, alive }) => role === "core" && alive);
  if ((await operate("node.info")).is_from_init) {
    openDialog(t("Add a node"), setupSteps(!!core));
    return;
  }
  openDialog(t("Add a node"), [
    !core &&
      notice("neutral", t("This node is standalone. First give it node.cookie and a cluster section, and restart it.")),
    h(
      "p",
      {},
      t(
        "Start the new node with the same node.cookie and cluster.name, and with node.role set to core or replicant. Then run on it:",
      ),
    ),
    codeBlock(`sluice ctl cluster join ${shellWord(core?.address ?? overview.node)}`),
  ]);
}

/**
 * @param {Overview} overview
 * @param {Page} page
 */
export function nodeTable(overview, page) {
  const nodes = members(overview);
  const actions = (/** @type {ClusterNode} */ node) =>
    session.isAdministrator &&
    nodes.length > 1 && [
      node.alive &&
        (isDraining(node)
          ? button(t("End drain"), () => runOn("node.undrain", node), { class: "plain" })
          : button(t("Drain"), () => drain(node), { class: "plain" })),
      (node.isDown || isDraining(node)) &&
        !node.self &&
        button(t("Remove"), () => remove(node, nodes), { class: "plain" }),
    ];
  /** @type {(title: string, name: Figure, format: (value?: number | null) => string) => Column} */
  const figure = (title, name, format) => [
    title,
    (node) => format(node.status?.[name]),
    "number wide",
    [name, (node) => node.status?.[name]],
  ];
  const role = (/** @type {ClusterNode} */ node) => [
    node.role === "core" ? t("Core") : t("Replicant"),
    node.leader && node.alive && h("span", { class: "muted" }, ` · ${t("Leader")}`),
  ];
  /** @type {Column[]} */
  const columns = [
    [t("Node"), (node) => h("strong", {}, node.node), "", ["node", (node) => node.node]],
    [t("State"), state],
    [t("Role"), role, "wide", ["role", (node) => node.role]],
    [t("Version"), (node) => node.version, "wide", ["version", (node) => node.version]],
    figure(t("Uptime"), "uptime_ms", duration),
    figure(t("Connections"), "connections", number),
    figure("CPU", "cpu_percent", (percent) => (percent == null ? NONE : `${Math.round(percent)} %`)),
    figure(t("Memory"), "memory", bytes),
    figure(t("Free disk"), "disk_free", bytes),
    [t("Operations"), actions, "actions"],
  ];
  return table(t("Nodes"), nodes, columns, nodes.length > 1 ? page : undefined);
}

/**
 * The joins and leaves that are under way, and what each waits for.
 * @param {Overview} overview
 */
export function memberChanges({ cluster }) {
  return cluster.changes?.map(({ node, intent, progress }) =>
    notice(
      "neutral",
      h("strong", {}, intent === "leaving" ? t("{node} is leaving", { node }) : t("{node} is joining", { node })),
      t(": "),
      h("span", { lang: "en" }, progress),
    ),
  );
}
