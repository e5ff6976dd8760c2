// Merges alarms and health verdicts, so that each fault is one problem.

import { alarmGroups } from "./alarms.js";

/**
 * @typedef {object} ClusterProblem
 * @property {string} about a kind of subject, as in alarm-kinds.js; empty if it has none
 * @property {string} subject
 * @property {Tone} tone
 * @property {ReturnType<typeof alarmGroups>[number]} [alarm] the worst of its subject
 * @property {Health} [health] its subject's
 */

/**
 * By a verdict's reason or an alarm's kind: the alarm that names its cause.
 * @type {Map<string, string>}
 */
const EXPLAINED_BY = new Map([
  ["source_disconnected", "source_disconnected"],
  ["cannot_run", "rules_incomplete"],
  ["cannot_start", "rules_incomplete"],
  ["action_missing", "rules_incomplete"],
  ["peer_rules_incomplete", "rules_incomplete"],
  ["certificate_invalid", "certificate_invalid"],
  ["certificate_expiring", "certificate_expiring"],
]);

/**
 * Whether a rule's verdict only repeats that of one of its actions.
 * @param {Health} health
 */
export function repeatsAction({ reason }) {
  return /^action_(failing|degraded|paused|unknown)$/.test(reason);
}

/**
 * @param {Alarm[]} alarms the active ones
 * @param {HealthSummary["problems"]} verdicts
 * @param {string[]} told the kinds of alarms that the page explains elsewhere
 * @returns {ClusterProblem[]} the worst first
 */
export function clusterProblems(alarms, verdicts, told) {
  const kinds = new Set(alarms.map(({ kind }) => kind));
  const isExplained = (/** @type {string} */ code) => kinds.has(EXPLAINED_BY.get(code) ?? "");
  /** @type {Map<string, ClusterProblem>} */
  const problems = new Map();
  for (const alarm of alarmGroups(alarms)) {
    const { about, subject, kind, name, tone } = alarm;
    const key = ["action", "rule", "listener"].includes(about) ? `${about}:${subject}` : name;
    const isEcho = EXPLAINED_BY.get(kind) !== kind && isExplained(kind);
    if (!told.includes(kind) && !isEcho && !problems.has(key)) problems.set(key, { about, subject, tone, alarm });
  }
  for (const { kind: about, id: subject, health } of verdicts) {
    // An unknown state is the effect of a missing node, or lasts only a moment.
    if (health.state === "unknown" || repeatsAction(health) || isExplained(health.reason)) continue;
    const known = problems.get(`${about}:${subject}`);
    const tone = health.state === "failing" ? "bad" : (known?.tone ?? "warning");
    problems.set(`${about}:${subject}`, { about, subject, tone, alarm: known?.alarm, health });
  }
  return [...problems.values()].sort((one, other) => Number(other.tone === "bad") - Number(one.tone === "bad"));
}
