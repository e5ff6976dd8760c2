// The authenticators or the authorizers of all nodes. A node's sluice.yaml can make its chain differ.

import { gather, silentNodes } from "../../../core/gather.js";

/** A listener's id has two parts, and a name may have more colons; an authenticator's id begins with its mechanism. */
const OF_LISTENER = /^listener:(.+?):((?:password_based|scram):\w+|\w+)$/;

/**
 * Adds one node's chain to the chain that is equal to it, or else to the list.
 * @param {Map<string, Chain>} chains
 * @param {Chain} chain
 */
function merge(chains, chain) {
  const key = JSON.stringify([chain.listener, chain.entries.map(({ id, definition }) => definition ?? id)]);
  const known = chains.get(key);
  if (!known) return void chains.set(key, chain);
  known.nodes.push(...chain.nodes);
  known.entries.forEach((entry, index) => entry.reports.push(...chain.entries[index].reports));
}

/**
 * @param {string} node
 * @param {Definition[]} definitions
 * @param {Decider[]} deciders the enabled ones, in the same order; a configuration may have a type twice
 * @returns {Chain}
 */
function sharedChain(node, definitions, deciders) {
  const unused = [...deciders];
  const entries = definitions.map((definition) => {
    const [id, isEnabled] = [definition.id ?? definition.type, definition.enable !== false];
    const index = isEnabled ? unused.findIndex((decider) => decider.id === id) : -1;
    const reports = index < 0 ? [] : [{ ...unused.splice(index, 1)[0], node }];
    return { id, definition, isEnabled, isFromFile: definition.origin !== "API", reports };
  });
  return { nodes: [node], entries };
}

/**
 * @param {string} node
 * @param {Decider[]} deciders
 * @returns {Chain[]}
 */
function listenerChains(node, deciders) {
  /** @type {Map<string, Chain>} */
  const chains = new Map();
  for (const decider of deciders) {
    const [, listener, id] = OF_LISTENER.exec(decider.id) ?? [];
    if (!listener) continue;
    const chain = chains.get(listener) ?? { listener, nodes: [node], entries: [] };
    chain.entries.push({ id, isEnabled: true, isFromFile: true, reports: [{ ...decider, node }] });
    chains.set(listener, chain);
  }
  return [...chains.values()];
}

/**
 * @param {ChainKind} kind
 * @param {AbortSignal} [signal]
 * @returns {Promise<Chains>}
 */
export async function loadChains(kind, signal) {
  /** @type {[Gathered<Definition[]>, Gathered<Record<ChainKind, Decider[]>>]} */
  const [lists, counts] = await Promise.all([
    gather("chains.list", { kind }, signal),
    gather("access.deciders", {}, signal),
  ]);
  const [shared, ofListeners] = [new Map(), new Map()];
  for (const { node, value } of lists.answers) {
    const deciders = counts.answers.find((answer) => answer.node === node)?.value[kind] ?? [];
    merge(shared, sharedChain(node, value, deciders));
    for (const chain of listenerChains(node, deciders)) merge(ofListeners, chain);
  }
  const missing = silentNodes(lists, counts);
  return { kind, shared: [...shared.values()], ofListeners: [...ofListeners.values()], missing };
}

/**
 * It is healthy only if every node runs it, and it has decided something.
 * @param {ChainEntry} entry
 * @param {Chain} chain
 * @param {string[]} missing
 * @returns {HealthState}
 */
export function stateOf({ isEnabled, reports }, { nodes }, missing) {
  if (!isEnabled) return "disabled";
  if (reports.some(({ problem }) => problem)) return "failing";
  if (reports.some(({ row_problem: problem }) => problem)) return "degraded";
  if (missing.length || reports.length < nodes.length) return "unknown";
  return reports.some(({ allowed, denied, unmatched }) => allowed + denied + unmatched > 0) ? "healthy" : "idle";
}

/**
 * Whether a chain keeps an enabled entry when the API's entry with this id is turned off.
 * @param {Chain} chain
 * @param {string} id
 */
export function hasOther({ entries }, id) {
  return entries.some((entry) => entry.isEnabled && (entry.isFromFile || entry.id !== id));
}

/**
 * Whether an enabled entry is asked after the API's entry with this id.
 * @param {Chain} chain
 * @param {string} id
 */
export function hasLater({ entries }, id) {
  const index = entries.findIndex((entry) => !entry.isFromFile && entry.id === id);
  return entries.slice(index + 1).some(({ isEnabled }) => isEnabled);
}
