// One action, however it is defined: its state, and tabs for its deliveries, past requests, dead letters and settings.

import { loadActionTypes, typeTitle } from "../core/action-types.js";
import { get, session } from "../core/api.js";
import { h, joined, replace } from "../core/dom.js";
import { duration, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { shortFormSink } from "../core/objects.js";
import { currentRoute, href } from "../core/router.js";
import { isBacklogKnown } from "../core/status.js";
import { healthNotice } from "../components/health.js";
import { figure, pageHeader, tabs } from "../components/layout.js";
import { ruleLink } from "../components/links.js";
import { queueCard } from "../components/queues.js";
import { backlogCount, sinkState } from "../components/sinks.js";
import { badge, liveRegion, loadingState } from "../components/states.js";
import { streamCard } from "../components/streams.js";
import { attemptLog } from "./action/attempts.js";
import { controls } from "./action/controls.js";
import { deadLetterGroups } from "./action/dead-letters.js";
import { pastRequests } from "./action/past-requests.js";

/**
 * @param {Sink} sink
 * @param {string} current the tab
 * @param {() => void} refresh
 */
function header(sink, current, refresh) {
  const rules = sink.rules.filter((id) => !/_(WH|AR)_D$/.test(id));
  const letters = sink.dead_letters > 0 && badge("bad", number(sink.dead_letters));
  /** @type {[string, Child][]} */
  const parts = [
    ["deliveries", t("Deliveries")],
    ["requests", t("Past requests")],
    ["dead-letters", [t("Dead letters"), letters]],
    ["settings", t("Settings")],
  ];
  return [
    pageHeader(sink.name, {
      parent: [t("Actions"), href("actions")],
      actions: session.isAdministrator && controls(sink, refresh),
      summary: h(
        "span",
        { class: "row" },
        sinkState(sink),
        h("span", {}, typeTitle(sink.type)),
        sink.url && h("span", { class: "mono" }, sink.url),
        rules.length > 0 && h("span", {}, t("Rules"), " ", joined(rules.map(ruleLink), ", ")),
        sink.senders && h("span", {}, t("Sent by {nodes}", { nodes: sink.senders.join(", ") })),
      ),
    }),
    sink.health.next && healthNotice(sink.health),
    tabs(
      parts
        .filter(([tab]) => tab !== "requests" || sink.type !== "archive")
        .map(([tab, label]) => [label, href("actions", sink.id, { tab }), tab === current]),
    ),
    current === "deliveries" && figures(sink),
  ];
}

/** @param {Sink} sink */
function figures(sink) {
  const age = isBacklogKnown() && sink.queued > 0 ? sink.oldest_age_ms : null;
  return h(
    "div",
    { class: "figures" },
    figure(t("Queued"), backlogCount(sink.queued), { note: age != null && t("oldest {age}", { age: duration(age) }) }),
    figure(t("Delivered"), number(sink.success), { note: `${number(sink.delivered_rate)}/s` }),
    Boolean(sink.unaffected) && figure(t("Without effect"), number(sink.unaffected)),
    figure(t("Failed"), number(sink.failed), { href: href("actions", sink.id, { outcome: "refused" }) }),
    figure(t("Dropped"), number(sink.dropped)),
    sink.url && [figure(t("Latency p50"), duration(sink.p50_ms)), figure(t("Latency p99"), duration(sink.p99_ms))],
  );
}

/** @param {Page} page */
export async function render(page) {
  const isWebhook = currentRoute().name === "webhooks";
  const id = isWebhook ? shortFormSink("webhook", page.id) : page.id;
  const tab = page.query.get("tab") ?? (isWebhook ? "settings" : "deliveries");
  const load = (/** @type {AbortSignal} */ signal) =>
    /** @type {Promise<Sink>} */ (get(`sinks/${encodeURIComponent(id)}`, {}, signal));
  replace(page.root, loadingState());
  const [sink] = await Promise.all([load(page.signal), loadActionTypes(page.signal)]);
  const settings = tab === "settings" && (await (await import("./action/settings.js")).settingsOf(sink, page.signal));
  let latest = sink;
  // Only an action that sends to a server has a URL, and requests.
  const log = tab === "deliveries" && sink.url ? attemptLog(page, sink.id, () => latest.status !== "stopped") : null;
  const refresh = () => {
    top.refresh();
    log?.refresh();
  };
  const top = liveRegion(
    page.signal,
    (signal) => Promise.all([load(signal), tab === "deliveries" && get("queues", {}, signal)]),
    ([current, queues]) => [header((latest = current), tab, refresh), queues && queueCard(queues, sink.id)],
    2000,
  );
  replace(
    page.root,
    top.element,
    tab === "deliveries" && sink.type === "archive" && streamCard(page.signal, sink.name),
    settings,
    log?.element,
    tab === "requests" && pastRequests(page, sink.id),
    tab === "dead-letters" && deadLetterGroups(page.signal, sink.id),
  );
}
