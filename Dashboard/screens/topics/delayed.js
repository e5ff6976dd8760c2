// Messages that were published to $delayed/… and are not due yet. Each is on one node.

import { get, orNull, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { bytes, duration, time, timestamp } from "../../core/format.js";
import { operateOn } from "../../core/gather.js";
import { t } from "../../core/i18n.js";
import { confirm, openDialog } from "../../components/dialog.js";
import { button, filterBar, searchInput } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { clientLink, shortened } from "../../components/links.js";
import { payloadViewer } from "../../components/payload.js";
import { emptyState } from "../../components/states.js";
import { pagedTable } from "../../components/table.js";
import { readablePayload } from "./retained.js";

/**
 * @param {DelayedMessage} message
 * @param {string} operation
 */
async function operateOnMessage({ node, msgid }, operation) {
  const result = await operateOn(node, operation, { id: msgid }).catch(orNull);
  if (!result) throw new Error(t("The message has been published, deleted or moved to another node."));
  return result;
}

/** @param {DelayedMessage} message */
async function showPayload(message) {
  openDialog(message.topic, payloadViewer(readablePayload(await operateOnMessage(message, "delayed.show"))));
}

/**
 * @param {DelayedMessage} message
 * @param {() => void} refresh
 */
function confirmDelete(message, refresh) {
  confirm({
    title: t("Delete the delayed message"),
    verb: t("Delete"),
    isDestructive: true,
    content: h("p", { class: "wrap" }, t("It will not be published to {topic}.", { topic: message.topic })),
    action: () => operateOnMessage(message, "delayed.delete").finally(refresh),
  });
}

/** @param {DelayedMessage} message */
function dueTime({ expected_at: datetime, delayed_remaining: seconds }) {
  const due = Date.parse(datetime);
  return [
    seconds > 0 ? t("In {time}", { time: duration(seconds * 1000) }) : t("Now"),
    h("small", { class: "below muted wide" }, h("time", { datetime, title: timestamp(due) }, time(due).slice(0, -4))),
  ];
}

/** @param {Page} page */
export function delayedList(page) {
  const refresh = () => list.refresh();
  const controls = (/** @type {DelayedMessage} */ message) =>
    session.isAdministrator && [
      button(t("Payload"), () => showPayload(message), { class: "plain" }),
      button(t("Delete"), () => confirmDelete(message, refresh), { class: "plain" }),
    ];
  /** @type {import("../../components/table.js").Column<DelayedMessage>[]} */
  const columns = [
    [
      t("Topic"),
      ({ topic }) => h("span", { class: "mono" }, shortened(topic)),
      "",
      ["topic", ({ topic, msgid }) => `${topic} ${msgid}`],
    ],
    [t("Due"), dueTime, "", ["due", (message) => Date.parse(message.expected_at)]],
    [
      t("Client"),
      (message) => clientLink(message.from_clientid),
      "wide",
      ["client", (message) => message.from_clientid],
    ],
    ["QoS", ({ qos }) => qos, "number wide"],
    [t("Size"), (message) => bytes(message.payload_bytes), "number wide", ["size", (message) => message.payload_bytes]],
    [t("Node"), ({ node }) => node, "wide", ["node", ({ node }) => node]],
    [t("Operations"), controls, "actions"],
  ];
  const list = pagedTable(page, {
    label: t("Delayed messages"),
    columns,
    load: (query, signal) => get("mqtt/delayed/messages", { ...query, topic: page.query.get("topic") }, signal),
    empty: () =>
      page.query.get("topic")
        ? emptyState("search", t("Nothing matches"), t("A filter matches whole topics. Use a/# for all below a."))
        : emptyState(
            "topics",
            t("No delayed messages"),
            t("A message to $delayed/60/a/b is published to a/b after 60 seconds."),
          ),
  });
  return card("", null, filterBar(page, refresh, searchInput("topic", t("Topic filter"))), list.element);
}
