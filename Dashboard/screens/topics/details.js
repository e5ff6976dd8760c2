// One topic of the explorer: its last message, its numbers, its retained message, and who receives it.

import { get } from "../../core/api.js";
import { h, joined, patch } from "../../core/dom.js";
import { handover } from "../../core/drafts.js";
import { t } from "../../core/i18n.js";
import { href } from "../../core/router.js";
import { poll } from "../../core/tasks.js";
import { valuePlot } from "../../components/chart.js";
import { highlightedJSON, preformatted } from "../../components/code.js";
import { button } from "../../components/form.js";
import { card, padded, properties } from "../../components/layout.js";
import { clientLink, ruleLink, timeLabel } from "../../components/links.js";
import { decodingNotes } from "../../components/payload.js";
import { announce, liveRegion, messageOf, missingNodes, notice } from "../../components/states.js";
import { sampleOf } from "../rule/sample.js";
import { confirmDeleteRetained, loadRetained } from "./retained.js";
import { MAX_PAYLOAD } from "./tree.js";

/** @typedef {import("./tree.js").TopicNode} TopicNode */

/** @typedef {{ isRaw: boolean, redraw: () => unknown }} View whether a typed payload is shown as it was sent */

const MAX_LISTED = 20;

/**
 * @param {string} title
 * @param {LiveMessage & { isTruncated?: boolean }} message
 * @param {View} view
 * @param {Child} [control]
 */
function messageView(title, message, view, control) {
  const { timestamp, clientid, qos, payload, payload_encoding: encoding, payload_decoded: decoded, isTruncated } = message;
  const makeRule = () => {
    handover.sample = sampleOf(isTruncated ? { ...message, payload: "", payload_decoded: undefined } : message);
    if (isTruncated) announce(t("The payload is too long to be copied. Use the next live message as the input."));
    location.hash = href("new-rule", "", { topic: message.topic });
  };
  const toggle = () => {
    view.isRaw = !view.isRaw;
    view.redraw();
  };
  const json = !view.isRaw && decoded?.json;
  const shown = payload.slice(0, MAX_PAYLOAD);
  return h(
    "div",
    { class: "stack tight" },
    h(
      "div",
      { class: "row" },
      h("h3", {}, title),
      h(
        "small",
        { class: "muted" },
        joined([timeLabel(timestamp), clientid && clientLink(clientid), `QoS ${qos}`], " · "),
      ),
    ),
    decoded && decodingNotes(decoded),
    preformatted(!json && encoding === "base64" ? `(base64) ${shown}` : highlightedJSON(json || shown)),
    !json &&
      (isTruncated || shown !== payload) &&
      h("small", { class: "muted" }, t("Only the first {n} characters are shown.", { n: MAX_PAYLOAD })),
    h(
      "div",
      { class: "row" },
      button(t("Make a rule from this message"), makeRule),
      control,
      decoded?.json && button(view.isRaw ? t("Show decoded") : t("Show raw bytes"), toggle, { class: "plain" }),
    ),
  );
}

/**
 * @param {Child[]} links
 * @param {Listing<unknown>} listing
 * @param {string} url of the whole list
 */
function some(links, { meta }, url) {
  return links.length
    ? h("span", { class: "row" }, links, meta.hasnext && h("a", { href: url }, t("Search all")))
    : t("None");
}

/**
 * @param {TopicNode} node
 * @param {AbortSignal} signal
 */
function receivers(node, signal) {
  const { topic } = node;
  /** @type {View} */
  const view = { isRaw: false, redraw: () => refresh() };
  /** @returns {Promise<[Listing<Subscription>, Listing<Rule>, LiveMessage | null]>} */
  const load = (/** @type {AbortSignal} */ run) =>
    Promise.all([
      get("subscriptions", { match_topic: topic, limit: MAX_LISTED }, run),
      get("rules", { match_from: topic, limit: MAX_LISTED }, run),
      loadRetained(topic, run),
    ]);
  const region = liveRegion(
    signal,
    load,
    ([subscriptions, rules, retained]) => {
      node.isRetained = !!retained;
      const clients = [...new Set(subscriptions.data.map(({ clientid }) => clientid))].map(clientLink);
      const remove = button(t("Delete"), () => confirmDeleteRetained(topic, refresh));
      return [
        retained && messageView(t("Retained message"), retained, view, remove),
        missingNodes(subscriptions.meta.missing_nodes),
        properties([
          [
            t("Subscribers"),
            some(clients, subscriptions, href("topics", "", { tab: "subscriptions", match_topic: topic })),
          ],
          [
            t("Rules"),
            some(
              rules.data.map(({ id }) => ruleLink(id)),
              rules,
              href("rules", "", { search: topic }),
            ),
          ],
        ]),
      ];
    },
    5000,
  );
  const refresh = () => region.refresh();
  return region.element;
}

/**
 * @param {TopicNode} node
 * @param {AbortSignal} signal
 */
export function topicDetails(node, signal) {
  const live = h("div", { class: "stack" });
  /** @type {View} */
  const view = { isRaw: false, redraw: () => draw() };
  const draw = async () =>
    patch(
      live,
      node.last && messageView(t("Last message"), node.last, view),
      node.series.size > 0 &&
        h(
          "div",
          { class: "figures" },
          [...node.series].map(([name, points]) => valuePlot(name, points)),
        ),
    );
  poll(signal, 500, draw, (error) => patch(live, notice("bad", messageOf(error))));
  return card(node.topic, null, padded(live, receivers(node, signal)));
}
