// The cluster's state, polled once for all screens.

import { get, session } from "./api.js";
import { t } from "./i18n.js";
import { poll } from "./tasks.js";

const INTERVAL = 2000;
/** Without an answer for this long, the state counts as stale. */
const STALE_AFTER = 4500;

const changes = new EventTarget();

export const status = {
  /** @type {Overview | null} */
  overview: null,
  updatedAt: 0,
  /** @type {unknown} */
  error: null,
  refresh: () => {},
};

/** @param {AbortSignal} signal */
export function watchStatus(signal) {
  Object.assign(status, { overview: null, error: null });
  const report = (/** @type {unknown} */ error) => {
    status.error = error;
    changes.dispatchEvent(new Event("change"));
  };
  status.refresh = poll(
    signal,
    INTERVAL,
    async (run) => {
      const timer = setTimeout(() => report(new Error(t("The node does not answer."))), STALE_AFTER - INTERVAL);
      status.overview = await get("overview", {}, run).finally(() => clearTimeout(timer));
      status.updatedAt = Date.now();
      report(null);
    },
    report,
  );
}

/**
 * Calls `listener` with the current state, if there is one, and after each poll.
 * @param {AbortSignal} signal
 * @param {() => void} listener
 */
export function onStatus(signal, listener) {
  changes.addEventListener("change", listener, { signal });
  if (status.overview || status.error) listener();
}

/**
 * The version that new rules get.
 * @param {AbortSignal} signal
 * @returns {Promise<number>}
 */
export async function latestRuleVersion(signal) {
  return (status.overview ?? (await get("overview", {}, signal))).rule_version;
}

/** Why rules and webhooks cannot be saved; empty if they can. */
export function saveObstacle() {
  if (!session.isAdministrator) return t("Your role can only view.");
  return status.overview?.cluster.quorum === false ? t("Saving is disabled: the cluster has no quorum.") : "";
}

/** False while the rows and dead letters that the cores replicate cannot be counted. */
export function isBacklogKnown() {
  return !status.error && status.overview?.is_backlog_known !== false;
}
