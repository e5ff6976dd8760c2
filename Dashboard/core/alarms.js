// Ranks and groups alarms by their kinds.

import { KINDS } from "./alarm-kinds.js";
import { meaningOf } from "./i18n.js";

/**
 * A node of a later version may raise a kind that is unknown here. Its name is its title.
 * @param {Alarm} alarm
 * @returns {{ name: string, kind: string, about: string, subject: string, tone: Tone, title: string, rank: number }}
 */
export function classify({ name, kind, subject }) {
  const rank = KINDS.findIndex(([known]) => known === kind);
  if (rank < 0) return { name, kind, about: "", subject: "", tone: "warning", title: name, rank: KINDS.length };
  const [, tone, declared, title] = KINDS[rank];
  // A rule's own dead letters have the alarms of an action named `rule:<id>`.
  const rule = declared === "action" && subject?.match(/^rule:(.*)/s)?.[1];
  const about = rule ? "rule" : declared;
  return { name, kind, about, subject: rule || (subject ?? ""), tone, title: meaningOf(`title_${kind}`) ?? title, rank };
}

/**
 * Every node raises some alarms, so they are grouped by name. The worst group is first.
 * @param {Alarm[]} alarms
 */
export function alarmGroups(alarms) {
  return [...new Set(alarms.map(({ name }) => name))]
    .map((name) => alarms.filter((alarm) => alarm.name === name))
    .map((raised) => ({ ...classify(raised[0]), raised }))
    .sort((one, other) => one.rank - other.rank || one.name.localeCompare(other.name));
}
