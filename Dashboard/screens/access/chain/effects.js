// What a change of a chain does to clients, in plain words. A change that may open access needs a tick as well.

import { get } from "../../../core/api.js";
import { h } from "../../../core/dom.js";
import { gather, silentNodes } from "../../../core/gather.js";
import { t } from "../../../core/i18n.js";
import { notice } from "../../../components/states.js";
import { firstLoginEffects } from "../login.js";
import { hasLater, hasOther, loadChains } from "./model.js";

/** @typedef {{ content: Child, opensAccess: boolean }} Effects */

const list = (/** @type {string[]} */ names) => [...new Set(names)].join(", ");

/**
 * The nodes that will have no enabled entry, and those of which that is unknown.
 * @param {Chains} chains
 * @param {string} id
 */
function emptied({ shared, missing }, id) {
  // All nodes have the API's entries.
  const isCovered = shared.some(
    ({ entries }) => entries.some((each) => each.isEnabled && !each.isFromFile && each.id !== id),
  );
  return {
    nodes: shared.filter((chain) => !hasOther(chain, id)).flatMap(({ nodes }) => nodes),
    unknown: isCovered ? [] : missing,
  };
}

/**
 * @param {string} id
 * @returns {Promise<Effects>}
 */
async function withoutAuthenticator(id) {
  /** @type {[Chains, Listener[]]} */
  const [chains, listeners] = await Promise.all([loadChains("authentication"), get("listeners")]);
  const { nodes, unknown } = emptied(chains, id);
  const affected = listeners.flatMap(({ id: listener, node_status: statuses }) =>
    statuses
      .filter(
        ({ node, login }) => nodes.includes(node) && /^(node_|authenticators_unreadable)/.test(login?.reason ?? ""),
      )
      .map(({ node, details }) => ({ name: statuses.length > 1 ? `${listener} (${node})` : listener, details })),
  );
  const named = (/** @type {boolean} */ isOpen) =>
    list(affected.filter(({ details }) => details?.may_be_open === isOpen).map(({ name }) => name));
  const [open, closed] = [named(true), named(false)];
  const unreported = listeners.flatMap(({ login }) => login.unknown_nodes).filter((node) => nodes.includes(node));
  const doubtful = list([...unknown, ...unreported]);
  const content = [
    h(
      "p",
      {},
      nodes.length
        ? t("It is the last authenticator. Connected clients stay connected.")
        : t(
          "The remaining authenticators decide alone, and may accept a client that this one refuses. Connected clients stay connected.",
        ),
    ),
    open && notice("bad", t("These listeners will accept every client without a login: {names}.", { names: open })),
    closed && notice("warning", t("These listeners will refuse every new client: {names}.", { names: closed })),
    doubtful &&
      notice(
        "bad",
        t("{nodes} may then accept every client without a login: there was no answer.", { nodes: doubtful }),
      ),
  ];
  return { content, opensAccess: Boolean(open || doubtful) };
}

/**
 * @param {string} id
 * @returns {Promise<Effects>}
 */
async function withoutAuthorizer(id) {
  const [chains, settings] = await Promise.all([loadChains("authorization"), gather("authorization.settings")]);
  const { nodes } = emptied(chains, id);
  const allowing = settings.answers.filter(({ value }) => value.no_match === "allow").map(({ node }) => node);
  const unknown = list([...chains.missing, ...silentNodes(settings)]);
  const isFollowed = chains.shared.some((chain) => hasLater(chain, id));
  const opensAccess = allowing.length > 0 || isFollowed || unknown !== "";
  const isOpen = allowing.some((node) => nodes.includes(node));
  const content = [
    h("p", {}, t("The requests that it allows or denies go to the next authorizer, also those of connected clients.")),
    isOpen && notice(
      "bad",
      t(
        "It is the last authorizer, and the default is to allow. Every client can then publish and subscribe everywhere.",
      ),
    ),
    !isOpen && allowing.length > 0 && notice(
      "bad",
      t("The default is to allow, so a request that only this authorizer denies is then allowed."),
    ),
    isFollowed && notice("bad", t("An authorizer after it may then allow what this one denies.")),
    !allowing.length && notice(
      "warning",
      t("The default is to deny, so clients lose the rights and subscriptions that only this authorizer allows."),
    ),
    unknown &&
      notice("bad", t("{nodes} did not answer, and may allow what this authorizer denies.", { nodes: unknown })),
  ];
  return { content, opensAccess };
}

/**
 * Of disabling or deleting an enabled entry.
 * @param {ChainKind} kind
 * @param {string} id
 */
export function effectsOfRemoving(kind, id) {
  return kind === "authentication" ? withoutAuthenticator(id) : withoutAuthorizer(id);
}

/**
 * Of creating or enabling an entry.
 * @param {ChainKind} kind
 * @param {boolean} isNew
 * @returns {Promise<Child>}
 */
export async function effectsOfAdding(kind, isNew) {
  if (kind === "authorization") {
    return [
      isNew && h("p", {}, t("A new authorizer is asked first.")),
      h("p", {}, t("What it allows or denies overrides the authorizers after it, also for connected clients.")),
    ];
  }
  const { shared } = await loadChains(kind);
  if (shared.every(({ entries }) => entries.some(({ isEnabled }) => isEnabled))) {
    return [
      isNew && h("p", {}, t("A new authenticator is asked last.")),
      h("p", {}, t("A client that it accepts can log in, unless an authenticator before it refuses that client.")),
    ];
  }
  return [h("p", {}, t("Clients that it does not accept are refused.")), firstLoginEffects(await get("listeners"))];
}
