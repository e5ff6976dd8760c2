// Counts a list's rows in each state, and shows those of one state at a click.

import { h } from "../core/dom.js";
import { number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { setQuery } from "../core/router.js";
import { icon } from "./icon.js";

/**
 * @template Row
 * @typedef {object} States
 * @property {string} name the URL's parameter
 * @property {Record<string, [Tone, string]>} labels by state, the worst first
 * @property {(row: Row) => string} of
 */

/**
 * @template Row
 * @param {Page} page
 * @param {Row[]} rows
 * @param {States<Row>} states
 * @returns {Row[]} those in the chosen state
 */
export function inChosenState(page, rows, { name, of }) {
  const chosen = page.query.get(name);
  return chosen ? rows.filter((row) => of(row) === chosen) : rows;
}

/**
 * @template Row
 * @param {Page} page
 * @param {Row[]} rows in all states
 * @param {States<Row>} states
 * @param {() => void} redraw
 */
export function stateFilter(page, rows, { name, labels, of }, redraw) {
  const chosen = page.query.get(name) ?? "";
  /** @type {(state: string, tone: Tone, label: string, count: number) => Child} */
  const chip = (state, tone, label, count) => {
    const onclick = () => {
      setQuery(page, { page: null, [name]: state === chosen ? null : state });
      redraw();
    };
    return h(
      "button",
      { type: "button", class: `chip ${tone}`, "aria-pressed": String(state === chosen), "data-key": state, onclick },
      tone !== "neutral" && icon(tone),
      `${label} `,
      h("strong", {}, number(count)),
    );
  };
  const chips = Object.entries(labels).map(([state, [tone, label]]) => {
    const count = rows.filter((row) => of(row) === state).length;
    return (count > 0 || state === chosen) && chip(state, tone, label, count);
  });
  return h(
    "div",
    { class: "chips", role: "group", "aria-label": t("Filter by state") },
    chip("", "neutral", t("All"), rows.length),
    chips,
  );
}
