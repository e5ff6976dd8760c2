import { get } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { filterBar, searchInput } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { clientLink, shortened } from "../../components/links.js";
import { emptyState } from "../../components/states.js";
import { splitStream } from "../../components/streams.js";
import { pagedTable } from "../../components/table.js";

const FILTERS = ["match_topic", "topic", "clientid"];

/** @param {Page} page */
export function subscriptionList(page) {
  /** @type {import("../../components/table.js").Column<Subscription>[]} */
  const columns = [
    [
      t("Topic filter"),
      ({ topic }) => [h("span", { class: "mono" }, shortened(topic)), splitStream(topic).mark],
      "",
      ["topic", ({ topic, clientid }) => `${topic} ${clientid}`],
    ],
    [t("Client"), ({ clientid }) => clientLink(clientid), "", ["client", ({ clientid }) => clientid]],
    ["QoS", ({ qos }) => qos, "number", ["qos", ({ qos }) => qos]],
    [t("Node"), ({ node }) => node, "wide", ["node", ({ node }) => node]],
  ];
  const list = pagedTable(page, {
    label: t("Subscriptions"),
    columns,
    load: (query, signal) =>
      get(
        "subscriptions",
        { ...query, ...Object.fromEntries(FILTERS.map((name) => [name, page.query.get(name)])) },
        signal,
      ),
    empty: () => emptyState("topics", t("No subscriptions"), t("Enter a topic to see who receives it.")),
  });
  const labels = [t("Receives the topic"), t("Topic filter"), t("Client id")];
  return card(
    "",
    null,
    filterBar(page, list.refresh, ...FILTERS.map((name, index) => searchInput(name, labels[index]))),
    list.element,
  );
}
