import { post } from "../core/api.js";
import { h } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { checkbox, field, input, select, textArea } from "./form.js";

/**
 * The fields of a message, and a function that publishes it and returns a sentence for the user.
 * @param {string} initialTopic
 */
export function publisher(initialTopic) {
  const topic = input({ class: "mono", value: initialTopic, required: true });
  const payload = textArea('{"temp": 41.5}');
  const qos = select({ 0: "0", 1: "1", 2: "2" }, "1");
  const retain = checkbox(t("Retain"));
  return {
    topic,
    fields: [
      field(t("Topic"), topic, t("Subscribers of this topic receive it too.")),
      field(t("Payload"), payload, t("For a typed topic, write JSON. It is encoded in the declared format.")),
      h("div", { class: "row bottom" }, field("QoS", qos), retain.element),
    ],
    async publish() {
      const message = { topic: topic.value, payload: payload.value, qos: Number(qos.value) };
      await post("publish", { ...message, retain: retain.control.checked, encode: true });
      return t("Published.");
    },
  };
}
