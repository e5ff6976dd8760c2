// The archives that clients may subscribe to, and such subscriptions.

import { h, patch } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { onStatus, status } from "../core/status.js";
import { copyable } from "./code.js";
import { card, padded, properties } from "./layout.js";
import { badge } from "./states.js";

/** @param {Definition} definition an archive's */
export function isStream({ stream = false }) {
  return String(stream) !== "false";
}

/**
 * The filters that clients subscribe to. It is hidden while there is no stream.
 * @param {AbortSignal} signal
 * @param {string} [name] of the only stream to show
 */
export function streamCard(signal, name) {
  const element = h("div", { hidden: true });
  const filters = (/** @type {Stream} */ stream) =>
    stream.topics.map((topic) => h("div", {}, copyable(`$stream/${stream.name}/${topic}`)));
  const advice = t(
    "A client that subscribes to such a filter gets new messages. With the user property stream-offset set to earliest or -1h, it first gets the past ones.",
  );
  onStatus(signal, () => {
    const streams = status.overview?.streams.filter((stream) => stream.name === (name ?? stream.name)) ?? [];
    element.hidden = !streams.length;
    const list = properties(streams.map((stream) => [stream.name, filters(stream)]));
    patch(element, streams.length > 0 && card(t("Streams"), null, padded(list, h("p", { class: "muted" }, advice))));
  });
  return element;
}

/**
 * @param {string} filter of a subscription
 * @returns {{ topic: string, mark: Child }} the filter without a stream's prefix, and a mark if it has one
 */
export function splitStream(filter) {
  const [, form, topic = "#"] = /^\$(stream|s)\/[^/]*(?:\/(.*))?$/s.exec(filter) ?? [];
  if (!form) return { topic: filter, mark: null };
  return { topic, mark: [" ", h("a", { href: href("archives") }, badge("neutral", t("Stream")))] };
}
