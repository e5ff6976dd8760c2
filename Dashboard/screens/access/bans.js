import { get, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { NONE, timestamp } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { banKinds, confirmBan, unbanButton } from "../../components/bans.js";
import { button, filterBar, searchInput } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { clientLink, shortened } from "../../components/links.js";
import { emptyState } from "../../components/states.js";
import { pagedTable } from "../../components/table.js";

/** @param {Page} page */
export function banList(page) {
  const refresh = () => list.refresh();
  /** @type {import("../../components/table.js").Column<Ban>[]} */
  const columns = [
    [
      t("Value"),
      (ban) => h("strong", {}, ban.as === "clientid" ? clientLink(ban.who) : shortened(ban.who)),
      "",
      ["who", (ban) => `${ban.who} ${ban.as}`],
    ],
    [t("Ban by"), (ban) => banKinds()[ban.as], "", ["kind", (ban) => banKinds()[ban.as]]],
    [t("Reason"), (ban) => h("span", { class: "clip" }, ban.reason || NONE), "wide"],
    [t("By"), (ban) => ban.by, "wide", ["by", (ban) => ban.by]],
    [
      t("Until"),
      (ban) => (ban.until === "infinity" ? t("Forever") : timestamp(Date.parse(ban.until)).slice(0, 19)),
      "wide",
      ["until", (ban) => (ban.until === "infinity" ? Infinity : Date.parse(ban.until))],
    ],
    [t("Operations"), (ban) => session.isAdministrator && unbanButton(ban, refresh, { class: "plain" }), "actions"],
  ];
  const list = pagedTable(page, {
    label: t("Bans"),
    columns,
    load: (query, signal) => get("banned", { ...query, like_clientid: page.query.get("search") }, signal),
    empty: () =>
      emptyState("access", t("No bans"), t("A ban ends the matching sessions and refuses their connections.")),
  });
  const add = session.isAdministrator && button(t("Ban clients"), () => confirmBan(null, refresh));
  return card(t("Bans"), add, filterBar(page, refresh, searchInput("search", t("Client id"))), list.element);
}
