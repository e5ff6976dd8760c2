// Operations on other nodes.

import { post } from "./api.js";
import { queryString } from "./router.js";

/**
 * Runs an operation on all nodes.
 * @param {string} name
 * @param {unknown} body
 * @param {AbortSignal} [signal]
 * @returns {Promise<Gathered<any>>}
 */
export function gather(name, body = {}, signal) {
  return post(`operations/${name}?nodes=all`, body, signal);
}

/**
 * @param {string | null} node null for the one that serves the dashboard
 * @param {string} name
 * @param {unknown} body
 * @param {AbortSignal} [signal]
 */
export function operateOn(node, name, body = {}, signal) {
  return post(`operations/${name}${queryString({ node })}`, body, signal);
}

/**
 * The nodes that have failed to answer any of these.
 * @param {Gathered<unknown>[]} results
 */
export function silentNodes(...results) {
  return [...new Set(results.flatMap(({ failures }) => failures.map(({ node }) => node)))];
}

/**
 * @template {string} Key
 * @param {Partial<Record<Key, number>>[]} records
 * @param {Key} key
 * @returns {number | undefined} undefined if there is no record, or one lacks the key
 */
export function total(records, key) {
  const sum = records.reduce((known, record) => known + Number(record[key]), 0);
  return records.length && !Number.isNaN(sum) ? sum : undefined;
}
