// Active and ended alarms, and the audit log.

import { alarmGroups } from "../../core/alarms.js";
import { get, post, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { status } from "../../core/status.js";
import { alarmItem } from "../../components/alarms.js";
import { confirm } from "../../components/dialog.js";
import { button, filterBar, searchInput } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { timeLabel } from "../../components/links.js";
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

/** @param {Page} page */
export function alarmLists({ signal }) {
  const refresh = () => {
    region.refresh();
    status.refresh();
  };
  /** @returns {Promise<Listing<Alarm>[]>} */
  const load = (/** @type {AbortSignal} */ run) =>
    Promise.all([true, false].map((activated) => get("alarms", { activated, limit: MAX_LOADED }, run)));
  /** @type {(title: string, items: Child[]) => Child} */
  const list = (title, items) =>
    card(
      title,
      null,
      items.length
        ? h("ul", { class: "alarms" }, items.slice(0, MAX_ALARMS))
        : h("p", { class: "padded muted" }, t("None")),
      items.length > MAX_ALARMS &&
        h("p", { class: "card-footer" }, t("and {n} more", { n: items.length - MAX_ALARMS })),
    );
  const region = liveRegion(
    signal,
    load,
    ([active, ended]) => [
      missingNodes(active.meta.missing_nodes),
      list(
        t("Active alarms"),
        alarmGroups(active.data).map((group) =>
          alarmItem(
            group.raised,
            session.isAdministrator && button(t("Deactivate"), () => confirmDeactivate(group, refresh)),
          ),
        ),
      ),
      list(
        t("Ended alarms"),
        episodes(ended.data).map((raised) => alarmItem(raised)),
      ),
    ],
    5000,
  );
  return region.element;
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
