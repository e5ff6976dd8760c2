// A sink's state in words, and a paged list of sinks.

import { get } from "../core/api.js";
import { h } from "../core/dom.js";
import { duration } from "../core/format.js";
import { t } from "../core/i18n.js";
import { filterBar, searchInput } from "./form.js";
import { badge, emptyState, liveRegion, missingNodes } from "./states.js";
import { pager, paging, table } from "./table.js";

/** @param {Sink} sink */
export function sinkState({ paused, status, queued, next_attempt_ms: next }) {
  if (paused) return badge("warning", t("Paused"));
  if (status === "stopped") return badge("neutral", t("Disabled"));
  if (next != null && queued > 0) {
    return badge(
      "warning",
      t("Retrying, next attempt in {delay}", { delay: duration(Math.ceil(next / 1000) * 1000 || 1000) }),
    );
  }
  if (status === "disconnected") return badge("bad", t("Failing"));
  return badge("good", queued ? t("Delivering") : t("Up to date"));
}

/**
 * @param {Page} page
 * @param {{ label: string, type?: string, columns: import("./table.js").Column<Sink>[], empty: () => Child }} options
 */
export function sinkList(page, { label, type, columns, empty }) {
  /** @param {Listing<Sink>} sinks */
  const view = (sinks) => {
    if (sinks.data.length || paging(page).page > 1) {
      return [missingNodes(sinks.meta.missing_nodes), table(label, sinks.data, columns), pager(page, sinks, refresh)];
    }
    return page.query.has("search")
      ? emptyState("search", t("Nothing matches"), t("Search for a part of a name, a URL or a rule."))
      : empty();
  };
  const list = liveRegion(
    page.signal,
    (signal) => get("sinks", { ...paging(page), type, search: page.query.get("search") }, signal),
    view,
  );
  const refresh = () => list.refresh();
  return h("div", {}, filterBar(page, refresh, searchInput("search", t("Search by name, URL or rule"))), list.element);
}
