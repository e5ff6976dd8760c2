// Retained messages.

import { get, operate, orNull, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { confirm, openDialog } from "../../components/dialog.js";
import { button, filterBar, searchInput } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { clientLink, shortened, timeLabel } from "../../components/links.js";
import { payloadViewer } from "../../components/payload.js";
import { emptyState } from "../../components/states.js";
import { pagedTable } from "../../components/table.js";

/**
 * @param {string} base64
 * @returns {string | null} null unless the bytes are UTF-8
 */
function decoded(base64) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(
      Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0)),
    );
  } catch (error) {
    if (error instanceof TypeError) return null;
    throw error;
  }
}

/**
 * @param {WithPayload & { payload: string }} message its payload in base64
 * @returns the payload as text if it is UTF-8
 */
export function readablePayload({ payload, payload_decoded: typed }) {
  const text = decoded(payload);
  return { payload: text ?? payload, payload_encoding: text === null ? "base64" : "plain", payload_decoded: typed };
}

/**
 * @param {string} topic
 * @param {AbortSignal} [signal]
 * @returns {Promise<LiveMessage | null>}
 */
export async function loadRetained(topic, signal) {
  // The browser would log each "not found" as an error.
  if (!(await get("mqtt/retainer/messages", { topic }, signal)).data.length) return null;
  /** @type {(RetainedMessage & WithPayload & { payload: string }) | null} */
  const found = await operate("retainer.show", { id: topic }, signal).catch(orNull);
  if (!found) return null;
  return {
    id: found.msgid,
    topic,
    qos: found.qos,
    retain: true,
    timestamp: Date.parse(found.publish_at),
    clientid: found.from_clientid,
    ...readablePayload(found),
  };
}

/**
 * @param {string} topic
 * @param {() => void} refresh
 */
export function confirmDeleteRetained(topic, refresh) {
  confirm({
    title: t("Delete the retained message"),
    verb: t("Delete"),
    isDestructive: true,
    content: h("p", { class: "wrap" }, t("New subscribers of {topic} will not receive it.", { topic })),
    action: () => operate("retainer.clean", { id: topic }).then(refresh),
  });
}

/**
 * @param {string} filter
 * @param {() => void} refresh
 */
export async function confirmDeleteMatching(filter, refresh) {
  const { count: n } = (await get("mqtt/retainer/messages", { topic: filter, limit: 1 })).meta;
  if (!n) throw new Error(t("No retained messages"));
  const text = t(
    "{n} retained message matches {filter}. It is deleted on all nodes, and cannot be restored.|{n} retained messages match {filter}. They are deleted on all nodes, and cannot be restored.",
    { n, filter },
  );
  confirm({
    title: t("Delete retained messages"),
    verb: t("Delete"),
    isDestructive: true,
    content: h("p", { class: "wrap" }, text),
    action: () => operate("retainer.clean", { id: filter }).then(refresh),
  });
}

/** @param {string} topic */
async function showPayload(topic) {
  const message = await loadRetained(topic);
  if (!message) throw new Error(t("The message has been deleted."));
  openDialog(topic, payloadViewer(message));
}

/** @param {Page} page */
export function retainedList(page) {
  const refresh = () => list.refresh();
  const controls = (/** @type {RetainedMessage} */ { topic }) =>
    session.isAdministrator && [
      button(t("Payload"), () => showPayload(topic), { class: "plain" }),
      button(t("Delete"), () => confirmDeleteRetained(topic, refresh), { class: "plain" }),
    ];
  const timeOf = (/** @type {RetainedMessage} */ message) => Date.parse(message.publish_at);
  /** @type {import("../../components/table.js").Column<RetainedMessage>[]} */
  const columns = [
    [t("Topic"), ({ topic }) => h("span", { class: "mono" }, shortened(topic)), "", ["topic", ({ topic }) => topic]],
    ["QoS", ({ qos }) => qos, "number wide"],
    [t("Client"), (message) => clientLink(message.from_clientid), "wide", ["client", (message) => message.from_clientid]],
    [t("Time"), (message) => timeLabel(timeOf(message)), "wide", ["time", timeOf]],
    [t("Operations"), controls, "actions"],
  ];
  const list = pagedTable(page, {
    label: t("Retained messages"),
    columns,
    load: (query, signal) => get("mqtt/retainer/messages", { ...query, topic: page.query.get("topic") }, signal),
    empty: () =>
      emptyState(
        "topics",
        t("No retained messages"),
        t("The last message of a topic is retained if its publisher asks for that."),
      ),
  });
  return card("", null, filterBar(page, refresh, searchInput("topic", t("Topic filter"))), list.element);
}
