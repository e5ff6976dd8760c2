// A sink's state in words.

import { h } from "../core/dom.js";
import { duration, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { isBacklogKnown, status } from "../core/status.js";
import { healthBadge } from "./health.js";

/**
 * Its verdict, and when it tries again.
 * @param {Sink} sink
 */
export function sinkState({ health, paused, queued, next_attempt_ms: next }) {
  const delay = next != null && queued > 0 && !paused && duration(Math.ceil(next / 1000) * 1000 || 1000);
  return [healthBadge(health), delay && [" ", h("small", { class: "muted" }, t("Retry in {delay}", { delay }))]];
}

/**
 * A number of queued rows or dead letters.
 * @param {number} count
 */
export function backlogCount(count) {
  if (!isBacklogKnown()) return t("Unknown");
  // A node that does not answer may have rows of its own.
  return `${status.overview?.missing_nodes?.length ? "≥ " : ""}${number(count)}`;
}
