// Tables, and lists that sort, turn pages and keep themselves up to date.

import { h, patch } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { setQuery } from "../core/router.js";
import { sortOrder, sorted } from "../core/sorting.js";
import { icon } from "./icon.js";
import { inChosenState, stateFilter } from "./state-filter.js";
import { liveRegion, missingNodes, notice } from "./states.js";

/**
 * @template Row
 * @typedef {[name: string, value: (row: Row) => import("../core/sorting.js").SortValue]} Sort
 * The name is for the URL. The values of a table's first sortable column also identify its rows.
 */

/**
 * @template Row
 * @typedef {[title: string, cell: (row: Row) => Child, classes?: string, sort?: Sort<Row>]} Column
 * The classes are `number` (right-aligned, and sorted largest first), `wide` (hidden on a phone), `optional` and `extra`
 * (hidden below 1,200 and 1,400 px), `name`, `grow` and `actions`.
 */

/**
 * @typedef {object} Sorting
 * @property {Page} page
 * @property {(event: { currentTarget: Element }) => void} redraw
 * @property {boolean} [isRefused] the rows are not in the order that the URL asks for
 */

export const PAGE_SIZE = 50;
/** The most items that the API returns at once. */
export const MAX_ITEMS = 10000;
/** A list that the node pages is loaded whole at each refresh while it is sorted. */
const MAX_SORTED = 2000;

/**
 * A click sorts by the column, the second reverses the order, and the third restores the list's own.
 * @template Row
 * @param {Column<Row>} column
 * @param {Sorting} [sorting]
 */
function heading([title, , classes, sort], sorting) {
  if (!sort || !sorting) {
    const text = h("span", { class: classes === "actions" && "hidden-label" }, title);
    return h("th", { scope: "col", class: classes }, text);
  }
  const { page, redraw, isRefused } = sorting;
  const cycle = classes?.includes("number") ? [`-${sort[0]}`, sort[0]] : [sort[0], `-${sort[0]}`];
  const onclick = (/** @type {{ currentTarget: Element }} */ event) => {
    setQuery(page, { page: null, sort: cycle[cycle.indexOf(page.query.get("sort") ?? "") + 1] });
    redraw(event);
  };
  const { name, isDescending } = sortOrder(page);
  const order = name === sort[0] && !isRefused && (isDescending ? "descending" : "ascending");
  return h(
    "th",
    { scope: "col", class: classes, "aria-sort": order },
    h("button", { type: "button", class: "sort", onclick }, title, icon(order ? "up" : "sort")),
  );
}

/**
 * @template Row
 * @param {string} label
 * @param {Row[]} rows in their final order
 * @param {Column<Row>[]} columns
 * @param {Sorting} [sorting]
 */
function grid(label, rows, columns, sorting) {
  const identify = sorting && columns.find(([, , , sort]) => sort)?.[3]?.[1];
  const line = (/** @type {Row} */ row) =>
    h(
      "tr",
      { "data-key": identify?.(row) },
      columns.map(([, cell, classes]) => h("td", { class: classes }, cell(row))),
    );
  const titles = columns.map((column) => heading(column, sorting));
  return h(
    "div",
    { class: "table", tabindex: 0, role: "group", "aria-label": label },
    h("table", {}, h("thead", {}, h("tr", {}, titles)), h("tbody", {}, rows.map(line))),
  );
}

/**
 * @template Row
 * @param {Page} page
 * @param {Column<Row>[]} columns
 */
function chosenSort(page, columns) {
  return columns.find(([, , , sort]) => sort?.[0] === sortOrder(page).name)?.[3];
}

/**
 * @template Row
 * @param {Page} page
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns
 */
function inOrder(page, rows, columns) {
  const sort = chosenSort(page, columns);
  return sort ? sorted(rows, sort[1], sortOrder(page).isDescending) : rows;
}

/**
 * @template Row
 * @param {string} label for screen readers
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns
 * @param {Page} [page] lets the user sort; only for rows that are the whole list
 * @returns {HTMLElement}
 */
export function table(label, rows, columns, page) {
  if (!page) return grid(label, rows, columns);
  const redraw = (/** @type {{ currentTarget: Element }} */ { currentTarget }) => {
    const shown = currentTarget.closest(".table");
    if (shown) patch(shown, [...table(label, rows, columns, page).childNodes]);
  };
  return grid(label, inOrder(page, rows, columns), columns, { page, redraw });
}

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
 * The URL's page of a whole list, or its last page if the list has shrunk.
 * @template Row
 * @param {Page} page
 * @param {Row[]} rows
 * @returns {Listing<Row>}
 */
export function pageOf(page, rows) {
  const last = Math.ceil(rows.length / PAGE_SIZE) || 1;
  if (paging(page).page > last) setQuery(page, { page: last });
  const end = paging(page).page * PAGE_SIZE;
  return { data: rows.slice(end - PAGE_SIZE, end), meta: { count: rows.length, hasnext: end < rows.length } };
}

/**
 * A list that is loaded whole. The browser filters it by state, sorts it and turns its pages.
 * @template Row
 * @param {Page} page
 * @param {object} options
 * @param {string} options.label
 * @param {(signal: AbortSignal) => Promise<Row[] | Listing<Row>>} options.load asks for `MAX_ITEMS` where the API pages
 * @param {Column<Row>[]} options.columns
 * @param {() => Child} options.empty
 * @param {import("./state-filter.js").States<Row>} [options.states]
 * @param {(rows: Row[]) => Row[]} [options.order] the list's own, which also decides between equal values of a column
 */
export function listTable(page, { label, load, columns, empty, states, order = (rows) => rows }) {
  /** @param {Row[] | Listing<Row>} answer */
  const view = (answer) => {
    const { data, meta } = Array.isArray(answer) ? { data: answer, meta: null } : answer;
    const shown = pageOf(page, inOrder(page, order(states ? inChosenState(page, data, states) : data), columns));
    const none = () => (data.length ? h("p", { class: "padded muted" }, t("None is in this state.")) : empty());
    return [
      h(
        "div",
        {},
        missingNodes(meta?.missing_nodes),
        meta?.hasnext && notice("warning", t("Only the first {n} are listed, counted and sorted.", { n: data.length })),
      ),
      states && data.length > 0 && stateFilter(page, data, states, redraw),
      shown.data.length ? grid(label, shown.data, columns, { page, redraw }) : none(),
      pager(page, shown, redraw),
    ];
  };
  /** @type {() => void} */
  const redraw = () => region.redraw();
  const region = liveRegion(page.signal, load, view);
  return { element: region.element, refresh: region.refresh };
}

/**
 * A list that the node pages. To sort it, the browser loads all of it; if it is too long for that, it says so.
 * @template Row
 * @param {Page} page
 * @param {object} options
 * @param {string} options.label
 * @param {(query: Query, signal: AbortSignal) => Promise<Listing<Row>>} options.load must obey `page` and `limit`
 * @param {Column<Row>[]} options.columns
 * @param {() => Child} options.empty
 */
export function pagedTable(page, { label, load, columns, empty }) {
  /** @type {(signal: AbortSignal) => Promise<Listing<Row> & { isRefused?: boolean }>} */
  const loadInOrder = async (signal) => {
    const part = await load(paging(page), signal);
    if (!chosenSort(page, columns)) return part;
    if ((part.meta.count ?? 0) > MAX_SORTED) return { ...part, isRefused: true };
    const isWhole = paging(page).page === 1 && !part.meta.hasnext;
    const whole = isWhole ? part : await load({ page: 1, limit: MAX_SORTED }, signal);
    if (whole.meta.hasnext) return { ...part, isRefused: true };
    const { data, meta } = pageOf(page, inOrder(page, whole.data, columns));
    return { data, meta: { ...whole.meta, ...meta } };
  };
  const region = liveRegion(
    page.signal,
    loadInOrder,
    ({ data, meta, isRefused }) => [
      h(
        "div",
        {},
        missingNodes(meta.missing_nodes),
        isRefused &&
          notice(
            "warning",
            t("This list is not sorted, because it has more than {n} entries. Narrow it with a filter.", {
              n: MAX_SORTED,
            }),
          ),
      ),
      data.length ? grid(label, data, columns, { page, redraw: refresh, isRefused }) : empty(),
      pager(page, { data, meta }, refresh),
    ],
    5000,
  );
  /** @type {() => void} */
  const refresh = () => region.refresh();
  return { element: region.element, refresh };
}
