// The tabs of the authenticators and of the authorizers.

import { get, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { number } from "../../core/format.js";
import { gather, total } from "../../core/gather.js";
import { t } from "../../core/i18n.js";
import { card, figure, padded } from "../../components/layout.js";
import { liveRegion } from "../../components/states.js";
import { loadChains } from "./chain/model.js";
import { chainCards } from "./chain/view.js";
import { listenerNotices } from "./login.js";
import { loginTest } from "./login-test.js";
import { defaultState } from "./rules.js";

const INTERVAL = 5000;

/** @param {Page} page */
export function authenticatorList({ signal }) {
  const refresh = () => region.refresh();
  const test = session.isAdministrator && loginTest({});
  /** @param {[Chains, Listener[]]} answers */
  const view = ([chains, listeners]) => {
    if (test) test.offer(listeners.map(({ id }) => id));
    const order = t(
      "They are asked in this order, and the first that knows a client decides. A client that none knows is refused.",
    );
    return chainCards(chains, [h("p", { class: "muted" }, order), listenerNotices(listeners)], refresh);
  };
  /** @type {ReturnType<typeof liveRegion>} */
  const region = liveRegion(
    signal,
    (run) => Promise.all([loadChains("authentication", run), get("listeners", {}, run)]),
    view,
    INTERVAL,
  );
  return [region.element, test && card(t("Test a login"), null, padded(test.element))];
}

/**
 * All decisions since the nodes started, including those of the cache and those that no authorizer has made.
 * @param {Gathered<Record<string, number>>} metrics
 */
function decisions({ answers, failures }) {
  const sum = (/** @type {string} */ key) =>
    (failures.length ? "≥ " : "") + number(total(answers.map(({ value }) => value), key));
  return h(
    "div",
    { class: "figures" },
    figure(t("Allowed requests"), sum("authorization.allow")),
    figure(t("Denied requests"), sum("authorization.deny")),
    figure(t("Denied because no rule matched"), sum("authorization.nomatch_deny")),
  );
}

/** @param {Page} page */
export function authorizerList({ signal }) {
  const refresh = () => region.refresh();
  /** @param {[Chains, { no_match: string }, Gathered<Record<string, number>>]} answers */
  const view = ([chains, settings, metrics]) => {
    const order = t("They are asked in this order, and the first with a rule for a request decides.");
    const hasAuthorizer = chains.shared.some(({ entries }) => entries.length > 0);
    const fallback = defaultState(settings.no_match === "allow", hasAuthorizer, refresh);
    const explanation = [h("p", { class: "muted" }, order), fallback];
    return [decisions(metrics), chainCards(chains, explanation, refresh)];
  };
  /** @type {ReturnType<typeof liveRegion>} */
  const region = liveRegion(
    signal,
    (run) =>
      Promise.all([
        loadChains("authorization", run),
        get("authorization/settings", {}, run),
        gather("broker.metrics", {}, run),
      ]),
    view,
    INTERVAL,
  );
  return region.element;
}
