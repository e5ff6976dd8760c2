// The kinds of alarms, the worst first.

import { t } from "./i18n.js";

/** The kinds whose subject is an action. */
export const ACTION_KINDS = [
  ...["action", "publishers_held", "destination_failing", "redis_replication"],
  ...["rows_lost", "rows_refused", "rows_unaffected", "row_stuck", "replies_failed"],
];

/** @returns {[kind: string, tone: Tone, title: string][]} */
function kinds() {
  return [
    ["cluster_no_quorum", "bad", t("The cluster has no quorum")],
    ["sessions_unavailable", "bad", t("Persistent sessions are refused")],
    ["cluster_split", "bad", t("There is a second cluster")],
    ["cluster_excluded", "bad", t("The node was removed from its cluster")],
    ["storage_failed", "bad", t("The disk has failed")],
    ["storage_damaged", "bad", t("The store is damaged")],
    ["disk_full", "bad", t("The disk is full")],
    ["storage_unreadable", "bad", t("The store cannot be read")],
    ["storage_shortage", "bad", t("The store lacks memory or file descriptors")],
    ["listener_closed", "bad", t("A listener refuses every client")],
    ["certificate_invalid", "bad", t("A certificate is not valid")],
    ["revocation_list_invalid", "bad", t("A revocation list is not current")],
    ["authentication", "bad", t("An authenticator is unavailable")],
    ["authorization", "bad", t("An authorization source is unavailable")],
    ["dead_letters_dropped", "bad", t("Dead letters were dropped")],
    ["rows_refused", "bad", t("A receiver refuses every row")],
    ["node_down", "warning", t("A node is down")],
    ["node_unfit", "warning", t("A node has a fault")],
    ["malformed_row", "warning", t("A user or an access rule cannot be read")],
    ["rows_lost", "warning", t("Rows were not delivered")],
    ["rows_unaffected", "warning", t("Many rows have no effect")],
    ["redis_replication", "warning", t("Redis does not replicate rows")],
    ["session_dropping", "warning", t("A session is dropping messages")],
    ["sessions_dropping", "warning", t("Many sessions are dropping messages")],
    ["certificate_expiring", "warning", t("A certificate expires soon")],
    ["replies_failed", "warning", t("Replies were not published")],
    ["publishers_held", "warning", t("A full buffer is pausing publishers")],
    ["rule_state_unavailable", "warning", t("A rule cannot store its inputs")],
    ["action", "warning", t("Deliveries are failing")],
    ["source_disconnected", "warning", t("A source is disconnected")],
    ["source_session_lost", "warning", t("A source's session was lost")],
    ["destination_failing", "warning", t("Some destinations are failing")],
    ["row_stuck", "warning", t("A row keeps failing")],
    ["action_removed", "warning", t("A removed action had queued rows")],
    ["rule_removed", "warning", t("A removed rule has undelivered rows")],
    ["rule_failing", "warning", t("A rule is failing")],
    ["payloads_invalid", "warning", t("Many payloads are invalid")],
    ["sessions_not_replicated", "warning", t("Sessions are on one disk only")],
    ["rows_not_replicated", "warning", t("Queued rows are on one disk only")],
    ["session_log_lagging", "warning", t("A core's session store is lagging")],
    ["rules_incomplete", "warning", t("A node cannot run some rules")],
    ["rules_not_loaded", "warning", t("Rule files were refused")],
    ["rules_drift", "warning", t("Rule files differ between nodes")],
    ["settings_not_in_force", "warning", t("A node has not applied the settings")],
    ["archive_disk_low", "warning", t("The archive's disk is low")],
    ["archive_copies", "warning", t("Archive files lack copies")],
    ["archive_upload", "warning", t("Archive files cannot be uploaded")],
    ["archive_maintenance", "warning", t("Archive files cannot be maintained")],
  ];
}

/**
 * @param {string} name such as `node_down:n3@host` or `rule_failing/alerts`
 * @returns {{ kind: string, subject: string, tone: Tone, title: string, rank: number }}
 */
export function classify(name) {
  const [, kind = "", subject = ""] =
    /^([^:/]*)[:/]?(.*)$/s.exec(name.replace(/^listener:.*?:(?=authentication:)/, "")) ?? [];
  const all = kinds();
  const rank = all.findIndex(([known]) => known === kind);
  if (rank < 0) return { kind, subject: "", tone: "warning", title: name, rank: all.length };
  return { kind, subject, tone: all[rank][1], title: all[rank][2], rank };
}

/**
 * Every node raises some alarms, so they are grouped by name. The worst group is first.
 * @param {Alarm[]} alarms
 */
export function alarmGroups(alarms) {
  return [...new Set(alarms.map(({ name }) => name))]
    .map((name) => ({ ...classify(name), name, raised: alarms.filter((alarm) => alarm.name === name) }))
    .sort((one, other) => one.rank - other.rank);
}

/**
 * One fault of an action raises several alarms, so the worst stands for them all.
 * @param {ReturnType<typeof alarmGroups>} groups the worst first
 * @returns {{ raised: Alarm[], others: string[] }[]} with the titles of the others
 */
export function foldedByAction(groups) {
  /** @type {Map<string, { raised: Alarm[], others: string[] }>} */
  const folded = new Map();
  for (const { kind, subject, name, title, raised } of groups) {
    const key = ACTION_KINDS.includes(kind) ? `action:${subject}` : name;
    const worst = folded.get(key);
    if (worst) worst.others.push(title);
    else folded.set(key, { raised, others: [] });
  }
  return [...folded.values()];
}
