// Every id is a link.

import { h } from "../core/dom.js";
import { NONE, number, time, timestamp } from "../core/format.js";
import { href } from "../core/router.js";
import { icon } from "./icon.js";

/**
 * @param {string} url
 * @param {string | null | undefined} text
 */
function link(url, text) {
  return text ? h("a", { href: url, class: "clip", title: text }, text) : NONE;
}

/** @param {string | null | undefined} id */
export function clientLink(id) {
  return link(href("clients", id ?? ""), id);
}

/** @param {string | null | undefined} topic */
export function topicLink(topic) {
  return topic
    ? h("a", { class: "clip mono quiet", href: href("messages", "", { topic }), title: topic }, topic)
    : NONE;
}

/**
 * The end of an id is what differs between messages.
 * @param {string | null | undefined} id
 */
export function messageLink(id) {
  return id ? h("a", { class: "mono", href: href("messages", id), title: id }, `…${id.slice(-8)}`) : NONE;
}

/**
 * The name that the user gave to a rule or sink that a short form made.
 * @param {string} id
 */
export function displayName(id) {
  return id.replace(/^(?:\w+:)?(.*)_(?:WH|AR)_D(?:~1)?$/, "$1").replace(/^\w+:(.*)~(\d+)$/, "$1 #$2");
}

/** @param {string} id */
export function ruleLink(id) {
  return link(href(id.endsWith("_WH_D") ? "webhooks" : "rules", id.replace(/_WH_D$/, "")), displayName(id));
}

/** @param {string} id */
export function sinkLink(id, name = displayName(id)) {
  return link(href("deliveries", id), name);
}

/**
 * A number of failures, which links to them.
 * @param {number} count
 * @param {string} url
 */
export function failureCount(count, url) {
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

/** @param {string} origin `API`, or `file:line` */
export function originLabel(origin) {
  if (origin === "API") return h("span", { class: "muted" }, origin);
  return h("span", { class: "origin muted", title: origin }, icon("file"), origin.split("/").pop());
}

/** @param {number} milliseconds */
export function timeLabel(milliseconds) {
  const datetime = new Date(milliseconds).toISOString();
  return h("time", { datetime, title: timestamp(milliseconds) }, time(milliseconds));
}
