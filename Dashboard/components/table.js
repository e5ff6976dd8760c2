import { h } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { setQuery } from "../core/router.js";
import { liveRegion, missingNodes } from "./states.js";

/**
 * @template Row
 * @typedef {[title: string, cell: (row: Row) => Child, classes?: string]} Column
 * The classes are `number` (right-aligned), `wide` (hidden on a phone), `grow` and `actions`.
 */

/**
 * @template Row
 * @param {string} label for screen readers
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns
 */
export function table(label, rows, columns) {
  const titles = columns.map(([title, , classes]) =>
    h("th", { scope: "col", class: classes }, h("span", { class: classes === "actions" && "hidden-label" }, title)),
  );
  const cells = (/** @type {Row} */ row) => columns.map(([, cell, classes]) => h("td", { class: classes }, cell(row)));
  return h(
    "div",
    { class: "table", tabindex: 0, role: "group", "aria-label": label },
    h(
      "table",
      {},
      h("thead", {}, h("tr", {}, titles)),
      h(
        "tbody",
        {},
        rows.map((row) => h("tr", {}, cells(row))),
      ),
    ),
  );
}

export const PAGE_SIZE = 50;

/**
 * The paging parameters of a request.
 * @param {Page} page
 */
export function paging(page) {
  return { page: Math.max(1, Math.floor(Number(page.query.get("page"))) || 1), limit: PAGE_SIZE };
}

/**
 * @param {Page} page
 * @param {Listing<unknown>} listing
 * @param {() => void} refresh
 */
export function pager(page, { data, meta }, refresh) {
  const current = paging(page).page;
  if (current === 1 && !meta.hasnext) return null;
  const first = (current - 1) * PAGE_SIZE;
  const range = { from: first + 1, to: first + data.length, count: meta.count ?? 0 };
  const turn = (/** @type {number} */ step) => () => {
    setQuery(page, { page: current + step });
    refresh();
  };
  return h(
    "div",
    { class: "card-footer" },
    h("span", {}, data.length > 0 && (meta.count ? t("{from}–{to} of {count}", range) : `${range.from}–${range.to}`)),
    h(
      "div",
      { class: "row" },
      h("button", { type: "button", disabled: current === 1, onclick: turn(-1) }, t("Previous")),
      h("button", { type: "button", disabled: !meta.hasnext, onclick: turn(1) }, t("Next")),
    ),
  );
}

/**
 * A table that loads one page at a time, and keeps itself up to date.
 * @template Row
 * @param {Page} page
 * @param {object} options
 * @param {string} options.label
 * @param {(query: Query, signal: AbortSignal) => Promise<Listing<Row>>} options.load
 * @param {Column<Row>[]} options.columns
 * @param {() => Child} options.empty
 */
export function pagedTable(page, { label, load, columns, empty }) {
  const region = liveRegion(
    page.signal,
    (signal) => load(paging(page), signal),
    (listing) => [
      missingNodes(listing.meta.missing_nodes),
      listing.data.length ? table(label, listing.data, columns) : empty(),
      pager(page, listing, refresh),
    ],
    5000,
  );
  const refresh = () => region.refresh();
  return { element: region.element, refresh };
}
