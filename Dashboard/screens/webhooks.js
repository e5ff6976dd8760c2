// The list of webhooks, whether a form, the API or a rule file defines them.

import { session } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { icon } from "../components/icon.js";
import { card, pageHeader } from "../components/layout.js";
import { failureCount, originLabel, sinkLink, topicList } from "../components/links.js";
import { sinkList, sinkState } from "../components/sinks.js";
import { emptyState } from "../components/states.js";

/** @param {Sink} sink */
function editLink({ webhook, rules }) {
  if (webhook) return h("a", { href: href("webhooks", webhook) }, t("Settings"));
  return rules.length > 0 && h("a", { href: href("rules", rules[0]) }, t("Rule"));
}

/** @param {Page} page */
export function render(page) {
  const create = () =>
    session.isAdministrator &&
    h("a", { class: "button primary", href: href("new-webhook") }, icon("add"), t("New webhook"));
  replace(
    page.root,
    pageHeader(t("Webhooks"), { actions: create() }),
    card(
      "",
      null,
      sinkList(page, {
        label: t("Webhooks"),
        type: "http",
        empty: () =>
          emptyState(
            "webhooks",
            t("No webhooks yet"),
            t("Choose a trigger and a URL, and messages arrive in your application."),
            create(),
          ),
        columns: [
          [
            t("Name"),
            (sink) => [
              h("strong", {}, sinkLink(sink.id, sink.name)),
              h("small", { class: "clip muted below" }, sink.url),
            ],
          ],
          [t("Trigger"), (sink) => topicList(sink.topics), "wide"],
          [t("State"), sinkState],
          [t("Rows/s"), (sink) => number(sink.rate), "number wide"],
          [t("Dead letters"), (sink) => failureCount(sink.dead_letters, href("deliveries", sink.id)), "number wide"],
          [t("Origin"), (sink) => originLabel(sink.origin), "wide"],
          [t("Operations"), editLink, "actions"],
        ],
      }),
    ),
  );
}
