// One sink: its state, its dead letters and its latest requests.

import { get, post, session } from "../core/api.js";
import { h, joined, replace } from "../core/dom.js";
import { duration, exampleTopic, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { confirm, openDialog } from "../components/dialog.js";
import { button, field, input, textArea } from "../components/form.js";
import { responseView } from "../components/http.js";
import { figure, pageHeader } from "../components/layout.js";
import { ruleLink } from "../components/links.js";
import { sinkState } from "../components/sinks.js";
import { liveRegion, loadingState, notice, toast } from "../components/states.js";
import { attemptLog } from "./deliveries/attempts.js";
import { deadLetterGroups } from "./deliveries/dead-letters.js";

/**
 * @param {string} filter
 * @param {() => void} refresh
 */
function publishTest(filter, refresh) {
  const topic = input({ class: "mono", value: exampleTopic(filter), required: true });
  const payload = textArea('{"temp": 41.5}');
  confirm({
    title: t("Publish a test message"),
    verb: t("Publish"),
    content: [field(t("Topic"), topic, t("Subscribers of this topic receive it too.")), field(t("Payload"), payload)],
    async action() {
      await post("publish", { topic: topic.value, payload: payload.value, qos: 1 });
      refresh();
      setTimeout(() => toast("good", t("Published.")));
    },
  });
}

/**
 * @param {Sink} sink
 * @param {() => void} refresh
 */
function actions(sink, refresh) {
  const filter = sink.topics.find((topic) => !/^\$(events|bridges)\//.test(topic));
  const toggle = () => post(`actions/${encodeURIComponent(sink.id)}/${sink.paused ? "resume" : "pause"}`).then(refresh);
  const test = async () =>
    openDialog(t("Response"), responseView((await post("operations/sinks.test", { id: sink.id })).response, true));
  return [
    sink.webhook && h("a", { class: "button", href: href("webhooks", sink.webhook) }, t("Settings")),
    session.isAdministrator && [
      button(sink.paused ? t("Resume") : t("Pause"), toggle),
      filter
        ? button(t("Publish a test message"), () => publishTest(filter, refresh), { class: "primary" })
        : sendsRequests(sink) && button(t("Send test"), test, { class: "primary" }),
    ],
  ];
}

/**
 * @param {Sink} sink
 * @param {() => void} refresh
 */
function summary(sink, refresh) {
  const sources = !sink.webhook && sink.rules.length > 0 && [t("Rules"), " ", joined(sink.rules.map(ruleLink), ", ")];
  const age = sink.queued > 0 && sink.oldest_age_ms != null && t("oldest {age}", { age: duration(sink.oldest_age_ms) });
  return [
    pageHeader(sink.name, {
      parent: [t("Deliveries"), href("deliveries")],
      actions: actions(sink, refresh),
      summary: h(
        "span",
        { class: "row" },
        sinkState(sink),
        sink.url && h("span", { class: "mono" }, sink.url),
        h("span", {}, sources),
      ),
    }),
    sink.status_reason && notice("warning", sink.status_reason),
    h(
      "div",
      { class: "figures" },
      figure(t("Queued"), number(sink.queued), { note: age }),
      figure(t("Delivered"), number(sink.success), { note: `${number(sink.rate)}/s` }),
      figure(t("Failed"), number(sink.failed), { href: href("deliveries", sink.id, { outcome: "refused" }) }),
      figure(t("Dropped"), number(sink.dropped)),
      sendsRequests(sink) && [
        figure(t("Latency p50"), duration(sink.p50_ms)),
        figure(t("Latency p99"), duration(sink.p99_ms)),
      ],
    ),
  ];
}

/**
 * Only a sink that sends to a server has a URL.
 * @param {Sink} sink
 */
function sendsRequests(sink) {
  return Boolean(sink.url);
}

/** @param {Page} page */
export async function render(page) {
  const load = (/** @type {AbortSignal} */ signal) =>
    /** @type {Promise<Sink>} */ (get(`sinks/${encodeURIComponent(page.id)}`, {}, signal));
  replace(page.root, loadingState());
  const sink = await load(page.signal);
  const log = sendsRequests(sink) ? attemptLog(page, sink.id) : null;
  const refresh = () => {
    header.refresh();
    log?.refresh();
  };
  const header = liveRegion(page.signal, load, (current) => summary(current, refresh), 2000);
  replace(page.root, header.element, deadLetterGroups(page.signal, sink.id), log?.element);
}
