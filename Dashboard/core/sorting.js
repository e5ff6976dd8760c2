// The order of a list, which is in the URL: `sort=name`, or `sort=-name` for descending.

import { language } from "./i18n.js";

/** @typedef {string | number | null | undefined} SortValue Null, undefined, NaN and an empty text are unknown. */

/** @param {Page} page */
export function sortOrder(page) {
  const text = page.query.get("sort") ?? "";
  return { name: text.replace(/^-/, ""), isDescending: text.startsWith("-") };
}

/** @param {SortValue} value */
function isUnknown(value) {
  return value == null || value === "" || Number.isNaN(value);
}

/**
 * Unknown values come last in both directions, equal ones keep their order, and `pump-9` comes before `pump-10`.
 * @template Row
 * @param {Row[]} rows
 * @param {(row: Row) => SortValue} valueOf
 */
export function sorted(rows, valueOf, isDescending = false) {
  const collator = new Intl.Collator(language, { numeric: true });
  /** @type {(one: SortValue, other: SortValue) => number} */
  const compare = (one, other) => {
    if (isUnknown(one) || isUnknown(other)) return Number(isUnknown(one)) - Number(isUnknown(other));
    const areNumbers = typeof one === "number" && typeof other === "number";
    const order = areNumbers ? Number(one > other) - Number(one < other) : collator.compare(`${one}`, `${other}`);
    return isDescending ? -order : order;
  };
  return rows
    .map((row) => ({ row, value: valueOf(row) }))
    .sort((one, other) => compare(one.value, other.value))
    .map(({ row }) => row);
}
