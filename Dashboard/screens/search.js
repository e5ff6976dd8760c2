// The search box's result. An exact client id, message id or rule opens its page at once.

import { get, post } from "../core/api.js";
import { h, replace } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { card, padded, pageHeader } from "../components/layout.js";
import { originLabel, ruleLink, topicList } from "../components/links.js";
import { emptyState, loadingState, missingNodes } from "../components/states.js";
import { table } from "../components/table.js";
import { clientColumns } from "./clients.js";

const LIMIT = 10;

/**
 * @param {string} text
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>} whether it is the id of a client that has a session or archived events
 */
async function isClient(text, signal) {
  if ((await get("clients", { clientid: text }, signal)).data.length) return true;
  return (
    (await post("archive/query", { client: text, since: "7d", order: "newest", limit: 1 }, signal)).data.length > 0
  );
}

/** @param {Page} page */
export async function render({ root, query, signal }) {
  const text = query.get("q") ?? "";
  if (!text) return location.replace(href(""));
  replace(root, pageHeader(t("Search")), loadingState());
  // Some fleets use 32 hexadecimal digits as client ids.
  if (await isClient(text, signal)) return location.replace(href("clients", text));
  if (/^[\da-f]{32}$/i.test(text)) return location.replace(href("messages", text.toUpperCase()));
  /** @type {[Listing<MQTTClient>, Listing<Rule>]} */
  const [clients, rules] = await Promise.all([
    get("clients", { like_clientid: text, limit: LIMIT }, signal),
    get("rules", { search: text, limit: LIMIT }, signal),
  ]);
  if (rules.data.some(({ id }) => id === text)) return location.replace(href("rules", text));
  const more = (/** @type {Listing<unknown>} */ { meta }, /** @type {string} */ url) =>
    meta.hasnext && h("a", { href: url }, t("Search all"));
  replace(
    root,
    pageHeader(t("Results for “{text}”", { text })),
    missingNodes(clients.meta.missing_nodes),
    clients.data.length > 0 &&
      card(
        t("Clients"),
        more(clients, href("clients", "", { like_clientid: text })),
        table(t("Clients"), clients.data, clientColumns()),
      ),
    rules.data.length > 0 &&
      card(
        t("Rules"),
        more(rules, href("rules", "", { search: text })),
        table(t("Rules"), rules.data, [
          [t("Rule"), (rule) => h("strong", {}, ruleLink(rule.id))],
          [t("Topics"), (rule) => topicList(rule.from)],
          [t("Origin"), (rule) => originLabel(rule.origin), "wide"],
        ]),
      ),
    !clients.data.length &&
      !rules.data.length &&
      card(
        "",
        null,
        emptyState("search", t("No client or rule matches"), t("It may be a topic, or text in a message.")),
      ),
    card(
      t("Messages"),
      null,
      padded(
        h(
          "a",
          { href: href("messages", "", { topic: text, range: "24h" }) },
          t("Messages on the topic {text}", { text }),
        ),
        h("a", { href: href("messages", "", { text, range: "24h" }) }, t("Messages that contain {text}", { text })),
      ),
    ),
  );
}
