// Active and ended alarms, and the audit log.

import { alarmGroups, classify } from "../../core/alarms.js";
import { get, post, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { sortOrder, sorted } from "../../core/sorting.js";
import { status } from "../../core/status.js";
import { alarmItem } from "../../components/alarms.js";
import { confirm } from "../../components/dialog.js";
import { button, filterBar, searchInput, select } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { timeLabel } from "../../components/links.js";
import { inChosenState, stateFilter } from "../../components/state-filter.js";
import { badge, emptyState, liveRegion, missingNodes } from "../../components/states.js";
import { PAGE_SIZE, pagedTable } from "../../components/table.js";

const MAX_LOADED = 10000;
const MAX_ALARMS = 100;
const MAX_CHANGES = 1000;

/**
 * @param {{ name: string, kind: string, title: string }} group
 * @param {() => void} refresh
 */
function confirmDeactivate({ name, kind, title }, refresh) {
  confirm({
    title,
    verb: t("Deactivate"),
    content: [
      h("p", {}, t("This ends the alarm on all nodes. It does not fix the cause.")),
      kind === "rules_drift" && h("p", {}, t("It also accepts that rules were deleted from a node's files.")),
    ],
    action: () => post("alarms/force_deactivate", { name }).then(refresh),
  });
}

/**
 * Several nodes raise one alarm at about the same time.
 * @param {Alarm[]} alarms
 * @returns {Alarm[][]} the newest first
 */
function episodes(alarms) {
  const start = (/** @type {Alarm} */ alarm) => Date.parse(alarm.activate_at);
  /** @type {Map<string, Alarm[]>} */
  const latest = new Map();
  return [...alarms]
    .sort((one, other) => start(other) - start(one))
    .flatMap((alarm) => {
      const known = latest.get(alarm.name);
      const isSame = known && start(known[0]) - start(alarm) < 5000 && !known.some(({ node }) => node === alarm.node);
      const episode = isSame ? known : [];
      episode.push(alarm);
      latest.set(alarm.name, episode);
      return isSame ? [] : [episode];
    });
}

/**
 * The alarms that the URL's `search` finds, in its order.
 * @param {Page} page
 * @param {Alarm[][]} alarms each on the nodes that have raised it
 */
function chosenAlarms(page, alarms) {
  const text = page.query.get("search")?.toLowerCase();
  const found = alarms.filter(
    (raised) =>
      !text ||
      raised.some((alarm) =>
        [classify(alarm).title, alarm.name, alarm.node, alarm.message].join(" ").toLowerCase().includes(text),
      ),
  );
  /** @type {Map<string, (raised: Alarm[]) => number>} */
  const values = new Map([
    ["severity", ([alarm]) => classify(alarm).rank],
    ["start", ([alarm]) => Date.parse(alarm.activate_at)],
    ["duration", ([alarm]) => alarm.duration],
  ]);
  const { name, isDescending } = sortOrder(page);
  return sorted(found, values.get(name) ?? (() => 0), isDescending);
}

/** @param {Page} page */
export function alarmLists(page) {
  const refresh = () => {
    region.refresh();
    status.refresh();
  };
  /** @type {() => void} */
  const redraw = () => region.redraw();
  /** @returns {Promise<Listing<Alarm>[]>} */
  const load = (/** @type {AbortSignal} */ run) =>
    Promise.all([true, false].map((activated) => get("alarms", { activated, limit: MAX_LOADED }, run)));
  /** @type {import("../../components/state-filter.js").States<Alarm[]>} */
  const severities = {
    name: "severity",
    labels: { bad: ["bad", t("Critical")], warning: ["warning", t("Warning")] },
    of: ([alarm]) => classify(alarm).tone,
  };
  const deactivate = (/** @type {Alarm} */ alarm) =>
    alarm.activated &&
    session.isAdministrator &&
    button(t("Deactivate"), () => confirmDeactivate(classify(alarm), refresh));
  /** @type {(title: string, alarms: Alarm[][]) => Child} */
  const list = (title, alarms) => {
    const shown = inChosenState(page, alarms, severities);
    const items = shown.slice(0, MAX_ALARMS).map((raised) => alarmItem(raised, deactivate(raised[0])));
    const none = page.query.has("search") || alarms.length ? t("Nothing matches") : t("None");
    return card(
      title,
      null,
      items.length ? h("ul", { class: "alarms" }, items) : h("p", { class: "padded muted" }, none),
      shown.length > MAX_ALARMS &&
        h("p", { class: "card-footer" }, t("and {n} more", { n: shown.length - MAX_ALARMS })),
    );
  };
  const region = liveRegion(
    page.signal,
    load,
    ([active, ended]) => {
      const lists = [alarmGroups(active.data).map(({ raised }) => raised), episodes(ended.data)];
      const [present, past] = lists.map((alarms) => chosenAlarms(page, alarms));
      return [
        h("div", {}, missingNodes(active.meta.missing_nodes)),
        stateFilter(page, [...present, ...past], severities, redraw),
        list(t("Active alarms"), present),
        list(t("Ended alarms"), past),
      ];
    },
    5000,
  );
  const orders = {
    "": t("Default order"),
    severity: t("Worst first"),
    "-start": t("Newest first"),
    "-duration": t("Longest first"),
  };
  const order = select(orders, "", { name: "sort", "aria-label": t("Sort") });
  const filters = filterBar(page, redraw, searchInput("search", t("Search by alarm or node")), order);
  return h("div", { class: "stack tight alarm-lists" }, filters, region.element);
}

/**
 * Replaces `rule:orders_WH_D` with `webhook:orders`.
 * @param {string} target
 */
function withUsersNames(target) {
  return target.replace(
    /\brule:([\w-]+)_(WH|AR)_D\b/g,
    (_, name, form) => `${form === "WH" ? "webhook" : "archive"}:${name}`,
  );
}

/** @param {Page} page */
export function auditLog(page) {
  /** @type {(query: Query, signal: AbortSignal) => Promise<Listing<AuditEntry>>} */
  const load = async (query, signal) => {
    /** @type {Listing<AuditEntry>} */
    const { data, meta } = await get("audit", { limit: MAX_CHANGES }, signal);
    const found = data.filter((entry) =>
      [...Object.values(entry), withUsersNames(entry.target)].join(" ").includes(page.query.get("search") ?? ""),
    );
    const end = Number(query.page) * PAGE_SIZE;
    return {
      data: found.slice(end - PAGE_SIZE, end),
      meta: { ...meta, count: found.length, hasnext: end < found.length },
    };
  };
  const list = pagedTable(page, {
    label: t("Audit log"),
    load,
    columns: [
      [t("Time"), (entry) => timeLabel(Date.parse(entry.time))],
      [t("By"), (entry) => entry.caller || NONE],
      [t("Operation"), (entry) => h("span", { class: "mono" }, entry.operation)],
      [t("Outcome"), ({ result }) => (result === "ok" ? badge("good", t("Done")) : badge("bad", result))],
      [t("Address"), (entry) => entry.address || NONE, "wide"],
      [t("Node"), (entry) => entry.node, "wide"],
      [t("Subject"), ({ target }) => h("span", { class: "clip", title: target }, withUsersNames(target)), "fill"],
    ],
    empty: () =>
      emptyState(
        "search",
        t("Nothing matches"),
        t("Every change through the dashboard, the API or a command is listed here."),
      ),
  });
  const footer = h("p", { class: "card-footer" }, t("The latest {n} changes of all nodes.", { n: MAX_CHANGES }));
  return card("", null, filterBar(page, list.refresh, searchInput("search", t("Search"))), list.element, footer);
}
