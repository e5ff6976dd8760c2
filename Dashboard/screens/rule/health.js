// A saved rule's counters, and what is wrong with it or its actions.

import { get } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { number, time } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { figure } from "../../components/layout.js";
import { clientLink, sinkLink, topicLink } from "../../components/links.js";
import { backlogCount, sinkState } from "../../components/sinks.js";
import { liveRegion, nodeMessage, notice } from "../../components/states.js";

/** @param {NonNullable<Rule["last_error"]>} error */
function lastError({ at, error, message, clientid, topic }) {
  return notice(
    "warning",
    h(
      "div",
      { class: "row" },
      h("strong", {}, t("Last error, at {time}", { time: time(at) })),
      clientid && clientLink(clientid),
      topic && topicLink(topic),
    ),
    nodeMessage(error, message || error),
  );
}

/** @param {Sink} sink */
function actionProblem(sink) {
  const { enable, paused, status, problems, dead_letters: letters, next_attempt_ms: retry } = sink;
  const isFailing = status === "disconnected" || (retry != null && sink.queued > 0) || problems.length > 0;
  const counts = t("Queued: {queued}. Dead letters: {letters}.", {
    queued: backlogCount(sink.queued),
    letters: backlogCount(letters),
  });
  return (
    (isFailing || paused || letters > 0 || (enable !== false && status === "stopped")) &&
    notice("warning", h("div", { class: "row" }, sinkLink(sink.id, sink.name), sinkState(sink), counts))
  );
}

/**
 * @param {Rule} saved
 * @param {AbortSignal} signal
 */
export function ruleHealth(saved, signal) {
  const path = `rules/${encodeURIComponent(saved.id)}`;
  /** @returns {Promise<[Rule, { metrics: Record<string, number> }, Listing<Sink>]>} */
  const load = (/** @type {AbortSignal} */ run) =>
    Promise.all([
      get(path, {}, run),
      get(`${path}/metrics`, {}, run),
      get("sinks", { search: saved.id, limit: 1000 }, run),
    ]);
  return liveRegion(signal, load, ([rule, { metrics }, sinks]) => [
    rule.problems.map((problem) => notice("bad", problem)),
    sinks.data.filter(({ id }) => rule.sinks.includes(id)).map(actionProblem),
    rule.last_error && lastError(rule.last_error),
    h(
      "div",
      { class: "figures" },
      figure(t("Matched"), number(metrics.matched), { note: `${number(metrics["matched.rate"])}/s` }),
      figure(t("Passed"), number(metrics.passed)),
      figure(t("Filtered out"), number(metrics["failed.no_result"])),
      figure(t("Errors"), number(metrics["failed.exception"])),
    ),
  ]).element;
}
