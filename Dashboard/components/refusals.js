// The denied requests and refused connections of a listener or a client.

import { h } from "../core/dom.js";
import { timestamp } from "../core/format.js";
import { meaningOf, t } from "../core/i18n.js";
import { clientLink } from "./links.js";
import { notice } from "./states.js";

/** @param {Refusal} refusal */
function occurrence({ at, peer, clientid, username, topic, detail }) {
  return h(
    "li",
    {},
    h(
      "div",
      { class: "row" },
      h("span", { class: "muted" }, timestamp(at)),
      h("code", {}, peer),
      clientid && clientLink(clientid),
      username && h("span", {}, t("User"), " ", username),
      topic && h("code", {}, topic),
    ),
    detail && h("small", { class: "below muted", lang: "en" }, detail),
  );
}

/**
 * Each cause with its count and its latest occurrences.
 * @param {RefusalRecord[]} records
 */
export function refusalList(records) {
  const section = (/** @type {RefusalRecord} */ { cause, message, count, latest }) =>
    h(
      "section",
      {},
      h("h3", {}, t("{n} time|{n} times", { n: count })),
      h("p", {}, meaningOf(`refusal_${cause}`) ?? message),
      h("ul", {}, latest.map(occurrence)),
    );
  return h("div", { class: "stack refusals" }, records.map(section));
}

/** @param {Listener["refusals"]} refusals */
export function listenerRefusals({ causes, unknown_nodes: unknown }) {
  return [
    unknown.length > 0 && notice("warning", t("The refusals of {nodes} are unknown.", { nodes: unknown.join(", ") })),
    h("p", { class: "muted" }, t("Counted since each node started. On a public port, scanners cause some.")),
    refusalList(causes),
  ];
}
