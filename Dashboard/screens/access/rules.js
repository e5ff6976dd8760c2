// The built-in access rules, and what happens if none applies.

import { get, post, request, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { confirm } from "../../components/dialog.js";
import { button, filterBar, searchInput, select } from "../../components/form.js";
import { card } from "../../components/layout.js";
import { shortened } from "../../components/links.js";
import { badge, emptyState, liveRegion, notice } from "../../components/states.js";
import { pagedTable } from "../../components/table.js";
import { entryTitle } from "./chain/types.js";
import { editRules, loadLists, ruleText, subjectKinds } from "./rule-editor.js";
import { identityNotice } from "./warnings.js";

const BUILT_IN = "built_in_database";
const MAX_SHOWN = 10;

/** @param {string[]} ids */
function titles(ids) {
  return [...new Set(ids)].map(entryTitle).join(t(", "));
}

/**
 * @param {Definition[]} sources
 * @param {() => void} refresh
 */
function sourceState(sources, refresh) {
  const enabled = sources.filter(({ enable }) => enable !== false).map(({ type }) => type);
  if (enabled.includes(BUILT_IN))
    return notice("good", t("These rules apply. Authorizers, in order: {names}.", { names: titles(enabled) }));
  const disabled = sources.find(({ type }) => type === BUILT_IN);
  const enable = () =>
    (disabled
      ? request("PUT", `authorization/sources/${BUILT_IN}`, { ...disabled, enable: true })
      : post("authorization/sources", { type: BUILT_IN })
    ).then(refresh);
  return notice(
    "warning",
    h(
      "div",
      { class: "row between" },
      disabled ? t("These rules have no effect yet.") : t("These rules apply once you save one."),
      session.isAdministrator && button(t("Apply these rules"), enable),
    ),
  );
}

/**
 * @param {boolean} allows
 * @param {boolean} hasAuthorizer
 * @param {() => void} refresh
 */
export function defaultState(allows, hasAuthorizer, refresh) {
  const verb = allows ? t("Deny by default") : t("Allow by default");
  const toggle = () =>
    confirm({
      title: verb,
      verb,
      content: h(
        "p",
        {},
        allows
          ? t("Clients, also connected ones, can then do only what a rule allows.")
          : t("Clients can then do all that no rule denies."),
      ),
      action: () => request("PUT", "authorization/settings", { no_match: allows ? "deny" : "allow" }).then(refresh),
    });
  const text = [
    allows ? t("If no rule applies, the request is allowed.") : t("If no rule applies, the request is denied."),
    allows && !hasAuthorizer && t("The first rule or authorizer changes that to deny, unless you have chosen allow."),
  ].filter(Boolean).join(" ");
  return notice("neutral", h("div", { class: "row between" }, text, session.isAdministrator && button(verb, toggle)));
}

/** @param {AccessList} list */
function summary({ rules, warnings = [] }) {
  const more = rules.length - MAX_SHOWN;
  const mark = (/** @type {(number: number) => boolean} */ isMeant) =>
    warnings.some(({ rule }) => isMeant(rule ?? 0)) && [" ", badge("warning", t("Trusts an unverified name"))];
  const item = (/** @type {Definition} */ rule, /** @type {number} */ index) =>
    h(
      "li",
      {},
      ruleText(rule),
      mark((number) => number === index + 1),
    );
  return h(
    "ol",
    { class: "wrap" },
    rules.slice(0, MAX_SHOWN).map(item),
    more > 0 &&
      h(
        "li",
        {},
        t("and {n} more", { n: more }),
        mark((number) => number > MAX_SHOWN),
      ),
  );
}

/** @param {AccessList} list */
function commonState(list) {
  return list.rules.length > 0 && notice("neutral", h("div", {}, t("These rules apply to all clients:"), summary(list)));
}

/** @param {IdentityWarning[]} warnings */
function warningStates(warnings) {
  const ofMountpoints = warnings.filter(({ source }) => source === "mountpoint");
  const ofRules = warnings.filter(({ source }) => source !== "mountpoint");
  const names = titles(ofRules.map(({ source }) => source));
  return [
    identityNotice(ofRules, t("Rules of these authorizers trust an unverified name: {names}.", { names })),
    ...ofMountpoints.map((warning) => identityNotice([warning], t("A mountpoint trusts an unverified name."))),
  ];
}

/** @param {Page} page */
export function ruleLists(page) {
  const kind = () => ["clientid", "all"].find((known) => known === page.query.get("kind")) ?? "username";
  const nameOf = (/** @type {AccessList} */ { username, clientid }) => username ?? clientid ?? "";
  const refresh = () => {
    list.refresh();
    state.refresh();
  };
  const state = liveRegion(
    page.signal,
    (signal) => Promise.all(["sources", "settings", "warnings", `sources/${BUILT_IN}/rules/all`].map((part) => get(`authorization/${part}`, {}, signal))),
    ([{ sources }, settings, warnings, common]) => [
      sourceState(sources, refresh),
      kind() !== "all" && commonState(common),
      defaultState(settings.no_match === "allow", sources.length > 0, refresh),
      ...warningStates(warnings.data),
    ],
    10000,
  );
  const edit = (/** @type {AccessList} */ each) =>
    editRules(each.username ? "username" : each.clientid ? "clientid" : "all", nameOf(each), refresh);
  /** @type {import("../../components/table.js").Column<AccessList>[]} */
  const columns = [
    [t("Name"), (each) => h("strong", {}, shortened(nameOf(each) || t("All clients"))), "", ["name", nameOf]],
    [t("Access rules"), summary, "grow"],
    [
      t("Operations"),
      (each) => session.isAdministrator && button(t("Edit"), () => edit(each), { class: "plain" }),
      "actions",
    ],
  ];
  const list = pagedTable(page, {
    label: t("Access rules"),
    columns,
    load: (query, signal) => loadLists(kind(), { ...query, search: page.query.get("search") }, signal),
    empty: () =>
      emptyState(
        "access",
        t("No built-in rules of this kind"),
        t("A client's own rules are asked first, then its user's, then those for all clients."),
      ),
  });
  const add = () => editRules(kind(), kind() === "all" ? "" : null, refresh);
  const filters = filterBar(
    page,
    refresh,
    searchInput("search", t("Search by name")),
    select(subjectKinds(), "username", { name: "kind", "aria-label": t("Rules for") }),
  );
  return card(
    t("Access rules"),
    session.isAdministrator && button(t("Add access rules"), add, { class: "primary" }),
    state.element,
    filters,
    list.element,
  );
}
