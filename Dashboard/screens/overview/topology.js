// Cores in a ring, and replicants around them. Every replicant is linked to every core.

import { svg } from "../../core/dom.js";
import { t } from "../../core/i18n.js";

/** @typedef {import("./health.js").ClusterNode} ClusterNode */

const [WIDTH, HEIGHT] = [360, 250];

/**
 * @param {ClusterNode[]} nodes
 * @param {[number, number]} radii
 * @param {number} turn where the first one is, as a part of the circle from the top
 */
function ring(nodes, [across, down], turn) {
  return nodes.map((node, index) => {
    const angle = 2 * Math.PI * (turn + index / nodes.length);
    return { node, x: WIDTH / 2 + across * Math.sin(angle), y: HEIGHT / 2 - down * Math.cos(angle) };
  });
}

/** @typedef {ReturnType<typeof ring>[0]} Place */

/**
 * @param {Place} from
 * @param {Place} to
 */
function link(from, to) {
  const classes = ["link", from.node.role, from.node.alive && to.node.alive ? "" : "broken"];
  return svg("line", { class: classes.join(" "), x1: from.x, y1: from.y, x2: to.x, y2: to.y });
}

/**
 * @param {Place} place
 * @param {string} label
 */
function marker({ node, x, y }, label) {
  const isLeader = node.leader && node.alive;
  const radius = node.role === "core" ? 17 : 11;
  const note = node.alive ? isLeader && t("Leader") : node.isDown ? t("Down") : t("Not answering");
  const isAbove = y < HEIGHT / 2 - 1;
  const classes = ["member", node.role, node.alive ? "" : "down", isLeader ? "leader" : ""];
  return svg(
    "g",
    { class: classes.join(" "), transform: `translate(${x} ${y})` },
    svg("title", {}, node.node),
    svg("circle", { r: radius }),
    isLeader &&
      svg("path", { class: "star", d: "m0-8 2.4 5.2 5.6.6-4.2 3.8 1.2 5.6-5-2.9-5 2.9 1.2-5.6-4.2-3.8 5.6-.6z" }),
    !node.alive && svg("path", { class: "cross", d: "m-4.5-4.5 9 9m0-9-9 9" }),
    svg("text", { y: isAbove ? -radius - 8 : radius + 17 }, label, note && svg("tspan", {}, ` · ${note}`)),
  );
}

/** @param {ClusterNode[]} nodes */
export function topology(nodes) {
  const [coreNodes, replicantNodes] = ["core", "replicant"].map((role) => nodes.filter((node) => node.role === role));
  const cores = ring(coreNodes, coreNodes.length > 1 ? [76, 70] : [0, 0], coreNodes.length === 2 ? 0.25 : 0);
  const replicants = ring(replicantNodes, [146, 88], replicantNodes.length === 2 ? 0.22 : 1 / 6);
  // EMQX's nodes often differ only in their host.
  const part = new Set(nodes.map(({ node }) => node.split("@")[0])).size === nodes.length ? 0 : 1;
  const label = (/** @type {Place} */ { node }) => (node.node.split("@")[part] ?? node.node).slice(0, 18);
  return svg(
    "svg",
    { class: "topology", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": t("Topology") },
    replicants.map((replicant) => cores.map((core) => link(replicant, core))),
    cores.map((core, index) => cores.slice(index + 1).map((other) => link(core, other))),
    [...cores, ...replicants].map((place) => marker(place, label(place))),
  );
}
