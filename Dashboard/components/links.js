// Every id is a link.

import { h } from "../core/dom.js";
import { NONE, number, time, timestamp } from "../core/format.js";
import { href } from "../core/router.js";
import { icon } from "./icon.js";

/**
 * A name that loses its start if it lacks room: those of a fleet differ at their ends. It stays one text node, since a
 * browser copies a line break between two boxes.
 * @param {string} text
 */
export function shortened(text) {
  return h("span", { class: "clip from-start", title: text }, h("bdi", { dir: "ltr" }, text));
}

/**
 * @param {string} url
 * @param {string | null | undefined} text
 */
function link(url, text, classes = "") {
  return text ? h("a", { href: url, class: classes || null, "aria-label": text }, shortened(text)) : NONE;
}

/** @param {string | null | undefined} id */
export function clientLink(id) {
  return link(href("clients", id ?? ""), id);
}

/**
 * @param {string | null | undefined} topic
 * @param {string | null | undefined} text
 */
export function topicLink(topic, text = topic) {
  return link(href("messages", "", { topic }), text, "mono quiet");
}

/**
 * The end of an id is what differs between messages.
 * @param {string | null | undefined} id
 */
export function messageLink(id) {
  return link(href("messages", id ?? ""), id, "mono message-id");
}

/**
 * The name that the user gave to a rule or sink that a short form made.
 * @param {string} id
 */
export function displayName(id) {
  return id.replace(/^(?:\w+:)?(.*)_(?:WH|AR)_D(?:~1)?$/, "$1").replace(/^\w+:(.*)~(\d+)$/, "$1 #$2");
}

/**
 * Replaces the ids of inline actions and short forms in one of the node's messages. A quoted one is part of a command.
 * @param {string} text
 */
export function withDisplayNames(text) {
  return text.replace(/(?<![\w'/:-])(?:\w+:[\w-]+~\d+|(?:\w+:)?[\w-]+_(?:WH|AR)_D)(?![\w'~-])/g, displayName);
}

/** @param {string} id */
export function ruleURL(id) {
  return /_(WH|AR)_D$/.test(id) ? href("actions", id, { tab: "settings" }) : href("rules", id);
}

/** @param {string} id */
export function ruleLink(id) {
  return link(ruleURL(id), displayName(id));
}

/** @param {string} id a sink's, or `rule:<id>` for a rule's own dead letters */
export function sinkLink(id, name = displayName(id)) {
  if (id.startsWith("rule:")) return link(ruleURL(id.slice("rule:".length)), name);
  return link(href("actions", id), name);
}

/** @param {string} id of a declaration, a validation or a transformation */
export function payloadCheckURL(id) {
  return href("topics", "", { tab: id.startsWith("transformation:") ? "transformations" : "payloads" });
}

/** @param {string} id as above */
export function payloadCheckLink(id) {
  return link(payloadCheckURL(id), id.replace(/^\w+:/, ""));
}

/**
 * A number of failures, which links to them.
 * @param {number | undefined} count
 * @param {string} url
 */
export function failureCount(count, url) {
  if (count == null) return NONE;
  return count ? h("a", { class: "failures", href: url }, number(count)) : h("span", { class: "muted" }, 0);
}

/** @param {string[]} filters */
export function topicList(filters) {
  const more = filters.length - 1;
  return h(
    "span",
    { class: "tags", title: filters.join("\n") },
    filters.length > 0 && h("code", { class: "clip" }, filters[0]),
    more > 0 && h("span", { class: "muted" }, `+${more}`),
  );
}

/** @param {string | undefined} origin `API` or nothing, or else `file:line` */
export function originLabel(origin) {
  if (!origin || origin === "API") return h("span", { class: "muted" }, "API");
  return h("span", { class: "origin muted", title: origin }, icon("file"), origin.split("/").pop());
}

/** @param {number} milliseconds */
export function timeLabel(milliseconds) {
  const datetime = new Date(milliseconds).toISOString();
  return h("time", { datetime, title: timestamp(milliseconds) }, time(milliseconds));
}
