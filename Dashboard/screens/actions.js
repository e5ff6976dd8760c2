// Dead letters and queues of all sinks.

import { session } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { NONE, duration, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { card, pageHeader } from "../components/layout.js";
import { failureCount, sinkLink } from "../components/links.js";
import { sinkList, sinkState } from "../components/sinks.js";
import { emptyState } from "../components/states.js";
import { deadLetterGroups } from "./deliveries/dead-letters.js";

/** @param {Page} page */
export function render(page) {
  const create = () =>
    session.isAdministrator && h("a", { class: "button", href: href("new-webhook") }, t("New webhook"));
  replace(
    page.root,
    pageHeader(t("Deliveries")),
    deadLetterGroups(page.signal),
    card(
      t("Sinks"),
      null,
      sinkList(page, {
        label: t("Sinks"),
        empty: () =>
          emptyState(
            "deliveries",
            t("Nothing is delivered yet"),
            t("Webhooks, files and archives are listed here."),
            create(),
          ),
        columns: [
          [t("Name"), (sink) => h("strong", {}, sinkLink(sink.id, sink.name))],
          [t("Type"), (sink) => h("span", { class: "muted" }, sink.type), "wide"],
          [t("State"), sinkState],
          [t("Queued"), (sink) => number(sink.queued), "number"],
          [t("Oldest"), (sink) => (sink.queued ? duration(sink.oldest_age_ms) : NONE), "number wide"],
          [t("Delivered"), (sink) => number(sink.success), "number wide"],
          [
            t("Failed"),
            (sink) => failureCount(sink.failed, href("deliveries", sink.id, { outcome: "refused" })),
            "number",
          ],
          ["p50", (sink) => duration(sink.p50_ms), "number wide"],
          ["p99", (sink) => duration(sink.p99_ms), "number wide"],
        ],
      }),
    ),
  );
}
