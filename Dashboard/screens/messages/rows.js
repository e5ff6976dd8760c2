import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { eventOf, hadNoSubscribers, reason } from "../../core/vocabulary.js";
import { clientLink, messageLink, timeLabel, topicLink } from "../../components/links.js";
import { payloadPreview } from "../../components/payload.js";
import { badge } from "../../components/states.js";
import { table } from "../../components/table.js";

/** @param {ArchiveRow} row */
function content(row) {
  if (hadNoSubscribers(row)) return h("span", { class: "clip muted" }, t("Its trace shows whether a rule took it."));
  if (row.reason) return h("span", { class: "clip muted" }, reason(row.reason));
  return h("span", { class: "clip mono muted" }, payloadPreview(row, 200));
}

/** @param {ArchiveRow[]} rows */
export function messageTable(rows) {
  return table(t("Messages"), rows, [
    [t("Time"), (row) => timeLabel(row.timestamp)],
    [t("Event"), (row) => badge(...eventOf(row))],
    [t("Message"), (row) => messageLink(row.id)],
    [t("Client"), (row) => clientLink(row.clientid), "wide"],
    [t("Topic"), (row) => topicLink(row.topic)],
    [t("Payload or reason"), content, "fill"],
  ]);
}
