// What an administrator can do to a running action.

import { operate, post } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { ownerOf } from "../../core/objects.js";
import { status } from "../../core/status.js";
import { exampleTopic } from "../../core/topics.js";
import { enableSwitch } from "../../components/changes.js";
import { confirm, openDialog } from "../../components/dialog.js";
import { button } from "../../components/form.js";
import { responseView } from "../../components/http.js";
import { publisher } from "../../components/publish.js";
import { announce } from "../../components/states.js";

/**
 * @param {string} filter
 * @param {() => void} refresh
 */
function publishTest(filter, refresh) {
  const message = publisher(exampleTopic(filter));
  confirm({
    title: t("Publish a test message"),
    verb: t("Publish"),
    content: message.fields,
    async action() {
      announce(await message.publish());
      refresh();
    },
  });
}

/**
 * @param {Sink} sink
 * @param {() => void} refresh
 */
function confirmSkip({ id }, refresh) {
  confirm({
    title: t("Skip stuck rows"),
    verb: t("Skip"),
    isDestructive: true,
    content: h("p", {}, t("The rows that keep failing become dead letters, and the rows behind them are sent.")),
    async action() {
      const { skipped, missing_nodes: missing } = await operate("sinks.skip", { id });
      refresh();
      if (missing) throw new Error(t("{nodes} did not answer, so this is incomplete.", { nodes: missing.join(", ") }));
      announce(t("{n} skipped", { n: skipped.length }));
    },
  });
}

/**
 * @param {Sink} sink
 * @param {() => void} refresh
 */
export function controls(sink, refresh) {
  const { key } = ownerOf(sink.id);
  const isEnabled = sink.enable !== false;
  const filter = sink.topics.find((topic) => !/^\$(events|bridges)\//.test(topic));
  const pause = () => post(`actions/${encodeURIComponent(sink.id)}/${sink.paused ? "resume" : "pause"}`).then(refresh);
  const retry = () => post(`actions/${encodeURIComponent(sink.id)}/retry`).then(() => {
    announce(t("Retrying now."));
    refresh();
  });
  const isBackingOff = typeof sink.next_attempt_ms === "number" || sink.status === "disconnected";
  const isStuck = status.overview?.alarms.some(({ kind, subject }) => kind === "row_stuck" && subject === sink.id);
  const test = async () =>
    openDialog(t("Response"), responseView((await operate("sinks.test", { id: sink.id })).response, true));
  return [
    key.kind !== "rule" &&
      h("span", { class: "row" }, enableSwitch(key, { isEnabled, origin: sink.origin }, refresh), t("Enabled")),
    (isEnabled || sink.queued > 0 || sink.paused) && button(sink.paused ? t("Resume") : t("Pause"), pause),
    isStuck && button(t("Skip stuck rows"), () => confirmSkip(sink, refresh)),
    isEnabled && [
      isBackingOff && !sink.paused && button(t("Retry now"), retry),
      filter
        ? button(t("Publish a test message"), () => publishTest(filter, refresh))
        : sink.url && button(t("Send test"), test),
    ],
  ];
}
