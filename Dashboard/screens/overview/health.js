// What the state of the nodes means, and what to do about it.

import { h, joined } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { button } from "../../components/form.js";
import { icon } from "../../components/icon.js";

/** @typedef {Member & { status?: NodeStatus, isDown: boolean }} ClusterNode */

/**
 * A member that did not answer this poll is not alive, but it is down only if the cluster says so.
 * @param {Overview} overview
 * @returns {ClusterNode[]}
 */
export function members({ cluster, nodes, node: self, version }) {
  const lone = { role: "core", part: "core", leader: false, alive: true, state: "up", lag: null, address: "", version };
  const known = cluster.nodes?.length
    ? cluster.nodes
    : [self, ...cluster.stopped_nodes].map((node) => ({
        ...lone,
        node,
        self: node === self,
        state: node === self ? "up" : "down",
      }));
  return known.map((member) => {
    const status = nodes.find(({ node }) => node === member.node);
    const state = status || member.state === "down" ? member.state : "silent";
    return { ...member, status, state, alive: member.alive && !!status, isDown: !member.alive || state === "down" };
  });
}

/**
 * A replicant does not know which cores vote, and calls their part `core`.
 * @param {ClusterNode} node
 */
export function votes({ part }) {
  return part === "voter" || part === "core";
}

/**
 * How many more cores may fail before the quorum is lost; negative if it is lost.
 * @param {ClusterNode[]} nodes
 * @param {number} voters
 */
export function tolerance(nodes, voters) {
  const alive = nodes.filter((node) => votes(node) && node.alive).length;
  return Math.min(alive, voters) - (Math.floor(voters / 2) + 1);
}

/**
 * @param {Overview} overview
 * @returns {{ tone: Tone, title: string, text: string, next?: Child }}
 */
function assess(overview) {
  const { cluster } = overview;
  const nodes = members(overview);
  if (nodes.length === 1 && cluster.quorum !== false) {
    return {
      tone: "good",
      title: t("The node is running"),
      text: t("A single node does not survive the loss of its machine."),
    };
  }
  const [cores, replicants] = ["core", "replicant"].map((role) => nodes.filter((node) => node.role === role));
  const alive = (/** @type {ClusterNode[]} */ group) => group.filter((node) => node.alive).length;
  const counts = [
    t("{alive} of {n} core node|{alive} of {n} core nodes", { alive: alive(cores), n: cores.length }),
    replicants.length > 0 &&
      t("{alive} of {n} replicant|{alive} of {n} replicants", { alive: alive(replicants), n: replicants.length }),
  ]
    .filter(Boolean)
    .join(t(", "));
  const spare = tolerance(nodes, cluster.voters || cores.length);
  const names = (/** @type {ClusterNode[]} */ group) => ({
    nodes: group.map(({ node }) => node).join(", "),
    n: group.length,
  });
  const [absent, down] = [nodes.filter((node) => !node.alive), nodes.filter((node) => node.isDown)];
  if (cluster.quorum === false && spare < 0) {
    return {
      tone: "bad",
      title: t("The cluster has no quorum"),
      text: t("{counts}. Messages still flow, but changes are refused.", { counts }),
      next: [
        t("Start the core nodes that are down. If most of them are lost for good, stop a survivor and run on it: "),
        h("code", {}, "sluice ctl cluster recover --inspect"),
      ],
    };
  }
  if (cluster.quorum === false) {
    return {
      tone: "bad",
      title: t("The cluster has no quorum"),
      text: t("The core nodes have no leader."),
      next: cluster.advice,
    };
  }
  if (absent.length && (spare < 0 || !down.length)) {
    return {
      tone: spare > 0 ? "warning" : "bad",
      title: t("{nodes} is not answering|{nodes} are not answering", names(absent)),
      text: t("Answering: {counts}.", { counts }),
    };
  }
  if (down.length) {
    return {
      tone: spare ? "warning" : "bad",
      title: t("{nodes} is down|{nodes} are down", names(down)),
      text: t(
        "{counts}; survives the loss of {n} more core node.|{counts}; survives the loss of {n} more core nodes.",
        { counts, n: spare },
      ),
      next: t(
        "Start it again. If it is lost for good, remove it in the node table and add another.|Start them again. If one is lost for good, remove it in the node table and add another.",
        { n: down.length },
      ),
    };
  }
  const text = t("{counts}; survives the loss of {n} core node.|{counts}; survives the loss of {n} core nodes.", {
    counts,
    n: Math.max(0, spare),
  });
  return {
    tone: "good",
    title: t("All nodes are running"),
    text,
    next: spare < 1 && t("Three core nodes survive the loss of one."),
  };
}

/**
 * @param {Overview} overview
 * @param {() => void} showAlarms
 */
export function verdict(overview, showAlarms) {
  const { tone, title, text, next } = assess(overview);
  const alarms = new Set(overview.alarms.map(({ name }) => name)).size;
  const shown = tone === "good" && alarms ? "warning" : tone;
  return h(
    "div",
    { class: `verdict ${shown}`, role: "status" },
    icon(shown),
    h("div", {}, h("strong", {}, title), h("p", {}, joined([text, next], " "))),
    alarms > 0 && button(t("{n} alarm|{n} alarms", { n: alarms }), showAlarms),
  );
}
