// A sink's state in words.

import { duration, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { isBacklogKnown, status } from "../core/status.js";
import { badge } from "./states.js";

/** @param {Sink} sink */
export function sinkState({ enable, paused, status: state, queued, next_attempt_ms: next }) {
  if (enable === false) return badge("neutral", t("Disabled"));
  if (paused) return badge("warning", t("Paused"));
  if (state === "stopped") return badge("bad", t("Cannot run"));
  if (next != null && queued > 0) {
    return badge("warning", t("Retry in {delay}", { delay: duration(Math.ceil(next / 1000) * 1000 || 1000) }));
  }
  if (state === "disconnected") return badge("bad", t("Failing"));
  if (!isBacklogKnown()) return badge("neutral", t("Unknown"));
  return badge("good", queued ? t("Delivering") : t("Up to date"));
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
