// What the state of the nodes means, and what to do about it.

import { h, joined } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { status } from "../../core/status.js";
import { icon } from "../../components/icon.js";

/** @typedef {Member & { status?: NodeStatus, isDown: boolean }} ClusterNode */

/**
 * A member that did not answer this poll is not alive, but it is down only if no linked node reaches it.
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
    const answer = nodes.find(({ node }) => node === member.node);
    const state = answer || member.state === "down" ? member.state : "silent";
    return {
      ...member,
      status: answer,
      state,
      alive: member.alive && !!answer,
      isDown: state === "down",
    };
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
 * @param {string} counts
 * @param {number} spare
 */
function resilience(counts, spare) {
  if (spare < 1) return t("{counts}. If another core node fails, the quorum is lost.", { counts });
  return t(
    "{counts}. The cluster survives the loss of {n} core node.|{counts}. The cluster survives the loss of {n} core nodes.",
    { counts, n: spare },
  );
}

/**
 * @param {Overview} overview
 * @returns {{ tone: Tone, title: string, text: Child, next?: Child, tells?: string[] }} `tells` has the kinds of the
 *   alarms that say the same
 */
export function assess(overview) {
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
  if (cluster.quorum === false && cluster.missing_leader === "elsewhere") {
    return {
      tone: "bad",
      tells: ["cluster_no_quorum"],
      title: t("{node} cannot reach the cluster's leader", { node: overview.node }),
      text: t("Other nodes have a leader. Check the network and the firewall at the cluster ports, in both directions."),
    };
  }
  if (cluster.quorum === false && cluster.missing_leader === "majority_down") {
    return {
      tone: "bad",
      tells: ["cluster_no_quorum", "sessions_unavailable"],
      title: t("The cluster has no quorum"),
      text: t("{counts}. Persistent sessions, their messages and all changes are refused.", { counts }),
      next: [
        t(
          "Start the core nodes that are down. A recovery can lose acknowledged messages, so use it only if most are permanently lost: stop the surviving core nodes, and find the one to keep with ",
        ),
        h("code", {}, "sluice ctl cluster recover --inspect"),
      ],
    };
  }
  if (cluster.quorum === false) {
    return {
      tone: "bad",
      tells: ["cluster_no_quorum"],
      title: t("The cluster has no quorum"),
      text: t("The core nodes have no leader, so all changes are refused."),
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
      tells: ["node_down"],
      title: t("{nodes} is down|{nodes} are down", names(down)),
      text: resilience(counts, spare),
      next: t(
        "Start it again. If it is permanently lost, remove it in the node table and add another.|Start them again. If one is permanently lost, remove it in the node table and add another.",
        { n: down.length },
      ),
    };
  }
  const unfit = nodes.filter((node) => node.state === "unfit");
  if (unfit.length) {
    return {
      tone: "warning",
      title: t("{nodes} is unfit|{nodes} are unfit", names(unfit)),
      text: t("The other nodes serve the clients. The table of links, disks and clocks shows the fault."),
    };
  }
  return {
    tone: "good",
    title: t("All nodes are running"),
    text: resilience(counts, spare),
    next: spare < 1 && t("Three core nodes survive the loss of one."),
  };
}

/**
 * The state of the nodes; or if they all run, how many problems there are.
 * @param {Overview} overview
 * @param {{ tone: Tone }[]} problems the worst first
 * @returns {ReturnType<typeof assess>}
 */
function headline(overview, problems) {
  if (status.error) {
    return {
      tone: "bad",
      title: t("The state of the cluster is unknown"),
      text: t("{node}, which serves this page, does not answer. Open the dashboard of another node.", {
        node: overview.node,
      }),
    };
  }
  const nodes = assess(overview);
  if (nodes.tone !== "good" || !problems.length) return nodes;
  const title = t("{n} problem needs attention|{n} problems need attention", { n: problems.length });
  return { tone: problems[0].tone, title, text: nodes.title };
}

/**
 * @param {Overview} overview
 * @param {{ tone: Tone }[]} problems the worst first
 */
export function verdict(overview, problems) {
  const { tone, title, text, next } = headline(overview, problems);
  return h(
    "div",
    { class: `verdict ${tone}`, role: "status" },
    icon(tone),
    h("div", {}, h("strong", {}, title), h("p", {}, joined([text, next], " "))),
  );
}
