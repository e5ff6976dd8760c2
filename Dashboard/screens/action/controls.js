// What an administrator can do to a running action.

import { operate, post } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { ownerOf } from "../../core/objects.js";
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
  const test = async () =>
    openDialog(t("Response"), responseView((await operate("sinks.test", { id: sink.id })).response, true));
  return [
    key.kind !== "rule" &&
      h("span", { class: "row" }, enableSwitch(key, { isEnabled, origin: sink.origin }, refresh), t("Enabled")),
    (isEnabled || sink.queued > 0 || sink.paused) && button(sink.paused ? t("Resume") : t("Pause"), pause),
    isEnabled && [
      isBackingOff && !sink.paused && button(t("Retry now"), retry),
      filter
        ? button(t("Publish a test message"), () => publishTest(filter, refresh))
        : sink.url && button(t("Send test"), test),
    ],
  ];
}
