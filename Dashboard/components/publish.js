import { APIError, post } from "../core/api.js";
import { h } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { checkTopic, fieldError } from "./field-checks.js";
import { checkbox, field, input, select, textArea } from "./form.js";

/**
 * For `catch`: puts the node's refusal of a payload beside its field.
 * @param {unknown} error
 * @returns {never}
 */
function ifBadPayload(error) {
  if (!(error instanceof APIError) || error.status !== 400 || !/payload/.test(error.message)) throw error;
  throw fieldError("payload", t("The payload is refused: {reason}", { reason: error.message }));
}

/**
 * The fields of a message, and a function that publishes it and returns a sentence for the user.
 * @param {string} initialTopic
 */
export function publisher(initialTopic) {
  const topic = input({ class: "mono", value: initialTopic, required: true, "data-path": "topic" });
  const payload = textArea('{"temp": 41.5}', { "data-path": "payload" });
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
      checkTopic(topic.value);
      const message = { topic: topic.value, payload: payload.value, qos: Number(qos.value) };
      await post("publish", { ...message, retain: retain.control.checked, encode: true }).catch(ifBadPayload);
      return t("Published.");
    },
  };
}
