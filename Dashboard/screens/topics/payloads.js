// The declarations and validations, with their counts and their latest errors.

import { get, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { card, padded } from "../../components/layout.js";
import { clientLink, messageLink, timeLabel, topicLink, topicList } from "../../components/links.js";
import { errorText } from "../../components/node-texts.js";
import { emptyState, liveRegion, missingNodes } from "../../components/states.js";
import { table } from "../../components/table.js";

/** @param {PayloadCheck} check */
function format({ format: name, schema, message }) {
  if (!name) return t("Validation");
  const type = [schema, message].filter(Boolean).join(" · ");
  return [name, type && h("small", { class: "below muted" }, type)];
}

/** @param {PayloadCheck} check */
function action({ on_invalid: code }) {
  /** @type {Record<string, string>} */
  const names = { pass: t("Pass on"), reject: t("Reject"), disconnect: t("Reject and disconnect") };
  return names[code] ?? code;
}

/** @param {PayloadCheck[]} checks */
function checkTable(checks) {
  return table(t("Payloads"), checks, [
    [t("Name"), ({ name }) => h("strong", {}, name)],
    [t("Topics"), ({ topics }) => topicList(topics)],
    [t("Format"), format, "wide"],
    [t("If invalid"), action, "wide"],
    [t("Checked"), ({ checked }) => number(checked), "number"],
    [t("Invalid"), ({ invalid }) => h("span", { class: invalid ? "failures" : "muted" }, number(invalid)), "number"],
    [t("Rejected"), ({ rejected }) => number(rejected), "number wide"],
  ]);
}

/** @param {PayloadError} error */
function problem({ path, reason, offset }) {
  const place = offset !== undefined && h("small", { class: "below muted" }, t("At byte {offset}", { offset }));
  if (!reason) return place || NONE;
  return [path && [h("code", {}, path), " "], errorText(reason), place];
}

/** @param {PayloadCheck} check */
export function errorCard({ name, latest_errors: errors }) {
  const title = t("Latest errors of {name}", { name });
  return card(
    title,
    null,
    table(title, errors, [
      [t("Time"), ({ at }) => timeLabel(at)],
      [t("Message"), ({ message_id: id }) => messageLink(id)],
      [t("Topic"), ({ topic }) => topicLink(topic)],
      [t("Client"), ({ clientid }) => clientLink(clientid), "wide"],
      [t("Error"), problem, "grow"],
    ]),
    !session.isAdministrator && padded(h("p", { class: "muted" }, t("Only administrators see paths and reasons."))),
  );
}

/** @param {PayloadReport} report */
function view({ payloads: all, missing_nodes: missing }) {
  const payloads = all.filter(({ kind }) => kind !== "transformation");
  const content = payloads.length
    ? checkTable(payloads)
    : emptyState(
        "topics",
        t("No payload formats are declared"),
        t("Declare a topic's format under payloads in a rule file, and its messages are decoded and checked."),
      );
  return [
    missingNodes(missing),
    card("", null, content),
    payloads.filter(({ latest_errors: errors }) => errors.length).map(errorCard),
  ];
}

/** @param {Page} page */
export function payloadList({ signal }) {
  return liveRegion(signal, (run) => get("payloads", {}, run), view).element;
}
