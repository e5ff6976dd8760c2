// Merges alarms and health verdicts, so that each fault is one problem.

import { alarmGroups } from "./alarms.js";

/** @typedef {ReturnType<typeof alarmGroups>[number]} AlarmGroup */
/** @typedef {HealthSummary["problems"][number]} Verdict */

/**
 * @typedef {object} ClusterProblem
 * @property {string} about a kind of subject, as in alarm-kinds.js; empty if it has none
 * @property {string} subject
 * @property {Tone} tone
 * @property {AlarmGroup} [alarm] the one for the verdict's fault; without a verdict, the worst of its subject
 * @property {AlarmGroup[]} others the other alarms of its subject
 * @property {Health} [health] its subject's
 * @property {string} [error] the one behind the alarm, from the verdict of another object
 */

/**
 * By a verdict's reason: the kinds of alarms that report the same fault, in the order in which the verdict checks them.
 * @type {Record<string, string[] | undefined>}
 */
const SAME_FAULT = {
  deliveries_failing: ["action", "rows_refused"],
  buffer_full: ["queue_full", "publishers_held"],
  dead_letters: ["dead_letters"],
  rows_blocked: ["destination_failing", "redis_replication", "row_stuck"],
  rows_lost: ["rows_lost"],
  replies_failing: ["replies_failed"],
  rows_unaffected: ["rows_unaffected"],
  state_unavailable: ["rule_state_unavailable"],
  statement_failing: ["rule_failing"],
  statement_errors: ["rule_failing"],
  condition_failing: ["rule_failing"],
  condition_errors: ["rule_failing"],
  republish_failing: ["rule_failing"],
  republish_errors: ["rule_failing"],
  state_rejections: ["rule_failing"],
  no_authenticator: ["listener_closed"],
};

/** The alarm `rules_incomplete` lists no more. */
const MAX_LISTED_OBJECTS = 10;

/**
 * Whether a rule's verdict only repeats that of one of its actions.
 * @param {Health} health
 */
export function repeatsAction({ reason }) {
  return /^action_(failing|degraded|paused|unknown)$/.test(reason);
}

/**
 * Whether the problem of a source, a certificate or an action says the same as a verdict.
 * @param {Verdict} verdict
 * @param {Alarm[]} alarms
 * @param {Verdict[]} verdicts
 */
function isEffect({ id, health }, alarms, verdicts) {
  const { reason, detail } = health;
  if (reason === "source_disconnected") return alarms.some(({ kind }) => kind === reason);
  if (reason.startsWith("certificate_")) return alarms.some(({ subject }) => subject === `listener:${id}`);
  if (reason === "action_missing" && detail)
    return verdicts.some((other) => other.health.reason === "cannot_start" && other.health.detail === detail);
  return repeatsAction(health);
}

/**
 * Whether verdicts name every object of an alarm `rules_incomplete`, with its cause and its node.
 * @param {Alarm} alarm
 * @param {Verdict[]} verdicts
 */
function isCovered({ node, details: { objects = [] } }, verdicts) {
  const isNamed = (/** @type {string} */ line) => {
    const [key] = line.split(": ");
    return verdicts.some(({ kind, id, health: { reason, nodes, message, detail } }) => {
      const hasCause = ["cannot_run", "cannot_start"].includes(reason) ? !!detail : message.includes(line.slice(key.length + 2));
      return [id, `${kind}:${id}`].includes(key) && (nodes?.includes(node) ?? true) && hasCause;
    });
  };
  return objects.length > 0 && objects.length < MAX_LISTED_OBJECTS && objects.every(isNamed);
}

/**
 * The alarms that say more than the verdicts and the other alarms. The worst group is first.
 * @param {Alarm[]} alarms
 * @param {Verdict[]} verdicts
 */
function distinctAlarms(alarms, verdicts) {
  const incomplete = alarms.filter(({ kind }) => kind === "rules_incomplete");
  // A node's own alarm says more than those that the other nodes raise about it.
  const isRepeated = (/** @type {Alarm} */ { kind, subject }) =>
    kind === "peer_rules_incomplete" && incomplete.some(({ node }) => node === subject);
  const uncovered = incomplete.filter((alarm) => !isCovered(alarm, verdicts));
  // Each node may lack something else.
  const objectsOf = (/** @type {Alarm} */ { details }) => String(details.objects);
  return [
    ...alarmGroups(alarms.filter((alarm) => !incomplete.includes(alarm) && !isRepeated(alarm))),
    ...[...new Set(uncovered.map(objectsOf))].flatMap((objects) =>
      alarmGroups(uncovered.filter((alarm) => objectsOf(alarm) === objects)),
    ),
  ].sort((one, other) => one.rank - other.rank);
}

/**
 * @param {{ about: string, subject: string, groups: AlarmGroup[], health?: Health }} reports all about one subject
 * @param {Verdict[]} verdicts
 * @returns {ClusterProblem}
 */
function problemOf({ about, subject, groups, health }, verdicts) {
  const [alarm] = health
    ? (SAME_FAULT[health.reason] ?? []).flatMap((same) => groups.filter(({ kind }) => kind === same))
    : groups;
  const tone = health?.state === "failing" ? "bad" : (groups[0]?.tone ?? "warning");
  const error = verdicts
    .map((verdict) => verdict.health)
    .find(({ reason, detail }) => reason === alarm?.kind && detail && alarm.raised[0].cause.endsWith(detail))?.detail;
  return { about, subject, tone, alarm, others: groups.filter((group) => group !== alarm), health, error };
}

/**
 * @param {Alarm[]} alarms the active ones
 * @param {Verdict[]} verdicts
 * @param {string[]} told the kinds of alarms that the page explains elsewhere
 * @returns {ClusterProblem[]} the worst first
 */
export function clusterProblems(alarms, verdicts, told) {
  // An unknown state is the effect of a missing node, or lasts only a moment.
  const shown = verdicts.filter((each) => each.health.state !== "unknown" && !isEffect(each, alarms, verdicts));
  /** @type {Map<string | AlarmGroup, Parameters<typeof problemOf>[0]>} */
  const reports = new Map();
  for (const group of distinctAlarms(alarms, shown).filter(({ kind }) => !told.includes(kind))) {
    const { about, subject } = group;
    const key = ["action", "rule", "listener"].includes(about) ? `${about}:${subject}` : group;
    reports.set(key, { about, subject, groups: [...(reports.get(key)?.groups ?? []), group] });
  }
  for (const { kind: about, id: subject, health } of shown) {
    const key = `${about}:${subject}`;
    reports.set(key, { about, subject, groups: reports.get(key)?.groups ?? [], health });
  }
  return [...reports.values()]
    .map((each) => problemOf(each, verdicts))
    .sort((one, other) => Number(other.tone === "bad") - Number(one.tone === "bad"));
}
