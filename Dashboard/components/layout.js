// The parts of a page.

import { h } from "../core/dom.js";
import { t } from "../core/i18n.js";

/**
 * Also sets the tab's title.
 * @param {string} title
 * @param {{ parent?: [string, string], summary?: Child, actions?: Child }} options `parent` is a text and a URL
 */
export function pageHeader(title, { parent, summary, actions } = {}) {
  document.title = `${title} · Sluice`;
  return h(
    "div",
    { class: "page-header" },
    h(
      "div",
      {},
      parent && h("a", { class: "parent", href: parent[1] }, parent[0]),
      h("h1", {}, title),
      summary && h("p", { class: "muted" }, summary),
    ),
    h("div", { class: "row" }, actions),
  );
}

/**
 * @param {string} title
 * @param {Child} actions
 * @param {Child[]} content
 */
export function card(title, actions, ...content) {
  return h(
    "section",
    { class: "card" },
    title && h("div", { class: "card-header" }, h("h2", {}, title), h("div", { class: "row" }, actions)),
    content,
  );
}

/** @param {Child[]} content */
export function padded(...content) {
  return h("div", { class: "padded stack" }, content);
}

/**
 * One number with its name.
 * @param {string} label
 * @param {Child} value
 * @param {{ note?: Child, chart?: Child, href?: string }} options
 */
export function figure(label, value, { note, chart, href } = {}) {
  return h(
    href ? "a" : "div",
    { class: "figure", href },
    h("span", { class: "label" }, label),
    h("span", { class: "value" }, h("strong", {}, value), note && h("small", {}, note)),
    chart,
  );
}

/** @param {[string, Child][]} entries */
export function properties(entries) {
  const rows = entries.map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]);
  return h("dl", { class: "properties" }, rows);
}

/**
 * @param {Child} summary
 * @param {Child[]} content
 */
export function fold(summary, ...content) {
  return h("details", {}, h("summary", {}, summary), h("div", { class: "stack" }, content));
}

/**
 * Links between the parts of a screen.
 * @param {[label: Child, url: string, isCurrent: boolean][]} entries
 */
export function tabs(entries) {
  return h(
    "nav",
    { class: "tabs", "aria-label": t("Tabs") },
    entries.map(([label, url, isCurrent]) => h("a", { href: url, "aria-current": isCurrent && "page" }, label)),
  );
}
