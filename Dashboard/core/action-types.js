// The types of actions, as the node declares them. A screen awaits `loadActionTypes` before it uses the rest.

import { get } from "./api.js";
import { meaningOf, t } from "./i18n.js";

/** @type {ActionType[]} */
let types = [];

/** @param {AbortSignal} signal */
export async function loadActionTypes(signal) {
  if (!types.length) types = await get("rule_action_types", {}, signal);
}

export function actionTypes() {
  return types;
}

/** @param {string} written a name or an alias */
export function findType(written) {
  return types.find(({ name, aliases }) => name === written || aliases.includes(written));
}

/** @param {string} name */
export function typeTitle(name) {
  if (name === "console") return t("Console");
  return meaningOf(`type_${name}`) ?? findType(name)?.title ?? name;
}

/** @param {ActionType} type */
export function typeSummary({ name, summary }) {
  return meaningOf(`type_${name}_summary`) ?? summary;
}
