// What a stateful rule remembers: its keys, open windows and firing alarms.

import { get, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, bytes, number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { field, input } from "../../components/form.js";
import { card, figure, padded } from "../../components/layout.js";
import { timeLabel } from "../../components/links.js";
import { badge, liveRegion, notice } from "../../components/states.js";
import { table } from "../../components/table.js";

/** @param {RuleStateKey} entry */
function statusBadge({ status }) {
  if (status === "firing") return badge("bad", t("Firing"));
  if (status === "pending") return badge("warning", t("Pending"));
  return badge("neutral", status === "open" ? t("Open window") : t("Tracked"));
}

/** @param {RuleState} state */
function figures(state) {
  const { kind, rejected } = state;
  const causes = Object.entries(rejected).filter(([, count]) => count);
  return h(
    "div",
    { class: "figures" },
    figure(t("Keys"), number(state.keys), { note: bytes(state.bytes) }),
    kind === "window" && figure(t("Open windows"), number(state.open_windows)),
    kind === "sustained" && figure(t("Pending"), number(state.pending)),
    (kind === "sustained" || kind === "silent") && figure(t("Firing"), number(state.firing)),
    figure(t("Queued inputs"), bytes(state.queued_bytes)),
    figure(t("Rejected inputs"), number(causes.reduce((sum, [, count]) => sum + count, 0)), {
      note: causes.map(([cause]) => cause).join(", "),
    }),
  );
}

/** @param {RuleState} state */
function view(state) {
  const moment = (/** @type {number | null} */ time) => (time ? timeLabel(time) : NONE);
  return [
    state.problem && notice("bad", state.problem),
    figures(state),
    state.entries.length > 0 &&
      table(t("Keys"), state.entries, [
        [t("Key"), ({ key }) => h("span", { class: "clip mono" }, key)],
        [t("State"), statusBadge],
        [t("Since"), ({ since }) => moment(since)],
        [t("Due"), ({ due }) => moment(due), "wide"],
        [t("Values"), ({ values }) => h("span", { class: "clip mono muted" }, JSON.stringify(values)), "fill wide"],
      ]),
  ];
}

/**
 * @param {Rule} rule
 * @param {AbortSignal} signal
 */
export function stateCard(rule, signal) {
  const key = input({ class: "mono", oninput: () => region.refresh() });
  const path = `rules/${encodeURIComponent(rule.id)}/state`;
  const region = liveRegion(signal, (run) => get(path, { key: key.value, limit: 10 }, run), view);
  const listsKeys = session.isAdministrator && rule.state_kind !== "filter";
  return card(t("State"), null, padded(region.element, listsKeys && field(t("Find a key"), key)));
}
