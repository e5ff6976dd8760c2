// The sentences of a trace's steps in stateful rules.

import { timestamp } from "../../core/format.js";
import { t } from "../../core/i18n.js";

/** @param {string} cause */
function sentence(cause) {
  /** @type {Record<string, string>} */
  const sentences = {
    in_inputs: t("It waits in the rule's input queue."),
    awaits_order: t("The rule keeps it for window.grace, to put its messages in order."),
    in_results: t("The outcome waits in the rule's result queue."),
    no_leader: t("No outcome is recorded, and the rule's state could not be searched in full."),
    left_state: t("No outcome is recorded, and it is in none of the rule's queues."),
    old_node: t("Its node did not record whether the rule's state took it."),
    revision: t("It revises a window that had closed."),
    session: t("Session window"),
    count: t("Count window"),
    sliding: t("The sliding windows that end in this period"),
    no_window: t("It fell between two count windows."),
    window_open: t("The window has not closed."),
    no_row_yet: t("No row has included it yet."),
    left_window: t("It left the window without a further row."),
    timer_started: t("It started the timer."),
    timer_kept: t("The timer kept running."),
    alarm_kept: t("The alarm was firing, and kept firing."),
    alarm_cleared: t("It ended the alarm or its timer."),
    timer_open: t("The timer is running."),
    timer_ended: t("The timer ended without an alarm."),
    alarm_ended: t("The alarm ended, and the rule sends no resolved rows."),
    condition: t("It does not meet the condition, and no timer was running."),
    unwatched: t("Its key is not in the table of silent."),
    having: t("HAVING was false."),
    where: t("WHERE was false."),
    late: t("Its window had closed. Raise window.grace or window.revise."),
    future: t("Its time was more than an hour ahead."),
    limit: t("The state was at a limit: state.max_keys, state.max_bytes or window.max_values."),
    row_id: t("This is the id of a rule's window or alarm, not of a message."),
  };
  return sentences[cause];
}

/**
 * Which window or alarm row a step is about.
 * @param {TraceState} state
 */
export function rowName({ start, end, windows, alert }) {
  const span =
    start &&
    (end
      ? t("{start} to {end}", { start: timestamp(start), end: timestamp(end) })
      : t("since {time}", { time: timestamp(start) }));
  const count = windows && (end ? t("the first of {n} windows", { n: windows }) : t("Windows: {n}", { n: windows }));
  return [alert, span, count].filter(Boolean).join(" · ");
}

/**
 * @param {string | undefined} cause
 * @param {TraceState} state
 */
export function stateDetail(cause, state) {
  /** @type {Record<string, string>} */
  const endings = {
    message: t("Ended by a message"),
    expired: t("Ended by state.ttl"),
    forgotten: t("Its key was forgotten."),
    rule_changed: t("The rule was edited, disabled or removed."),
  };
  return [state.name, sentence(cause ?? ""), rowName(state), endings[state.ending ?? ""]].filter(Boolean).join(" · ");
}
