// Edits the built-in access rules of a user, a client or all clients. Keys that have no field here stay as they are.

import { APIError, get, operate } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { debounced } from "../../core/tasks.js";
import { confirm } from "../../components/dialog.js";
import { fieldError, ifTaken } from "../../components/field-checks.js";
import { button, field, input, select } from "../../components/form.js";
import { icon } from "../../components/icon.js";
import { announce, messageOf, notice } from "../../components/states.js";
import { identityNotice } from "./warnings.js";

const BASE = "authorization/sources/built_in_database/rules";
const EDITED = ["permission", "action", "topic"];

/** @returns {Record<string, string>} */
export function subjectKinds() {
  return { username: t("User name"), clientid: t("Client id"), all: t("All clients") };
}

/**
 * @param {string} kind
 * @param {Query & { search?: string | null }} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<Listing<AccessList>>}
 */
export async function loadLists(kind, { search, ...query }, signal) {
  if (kind !== "all")
    return get(`${BASE}/${kind === "username" ? "users" : "clients"}`, { ...query, [`like_${kind}`]: search }, signal);
  const list = await get(`${BASE}/all`, {}, signal);
  return { data: list.rules.length ? [list] : [], meta: { hasnext: false } };
}

const permissions = () => ({ allow: t("Allow"), deny: t("Deny") });
const actions = () => ({ publish: t("Publish"), subscribe: t("Subscribe"), all: t("Publish and subscribe") });

/** @param {Definition} rule */
function otherKeys(rule) {
  const others = Object.entries(rule).filter(([key, value]) => !EDITED.includes(key) || typeof value !== "string");
  return others.map(([key, value]) => `${key}: ${JSON.stringify(value)}`).join(", ");
}

/** @param {Definition} rule */
export function ruleText(rule) {
  /** @type {Record<string, string>} */
  const words = { ...permissions(), ...actions() };
  return [
    h("strong", {}, words[rule.permission] ?? rule.permission),
    ` · ${words[rule.action] ?? rule.action} · `,
    typeof rule.topic === "string" && h("span", { class: "mono" }, rule.topic, " "),
    h("small", { class: "muted" }, otherKeys(rule)),
  ];
}

/**
 * @param {Definition} rule edited in place
 * @param {number} index
 * @param {(step: number | null) => void} move null removes it
 */
function ruleRow(rule, index, move) {
  const bind = (
    /** @type {HTMLSelectElement | HTMLInputElement} */ control,
    /** @type {string} */ key,
    /** @type {string} */ label,
  ) => {
    control.setAttribute("aria-label", label);
    control.oninput = () => (rule[key] = control.value);
    return control;
  };
  const hasTopic = typeof rule.topic === "string";
  return h(
    "div",
    { role: "group", "aria-label": t("Rule {n}", { n: index + 1 }) },
    bind(select(permissions(), rule.permission), "permission", t("Permission")),
    bind(select({ [rule.action]: rule.action, ...actions() }, rule.action), "action", t("Operation")),
    hasTopic &&
      bind(
        input({
          class: "mono",
          value: rule.topic,
          required: true,
          placeholder: "devices/${username}/#",
          "data-path": `rule-${index + 1}`,
        }),
        "topic",
        t("Topic filter"),
      ),
    button(icon("up"), () => move(-1), { class: "plain", "aria-label": t("Move up"), disabled: index === 0 }),
    button(icon("close"), () => move(null), { class: "plain", "aria-label": t("Remove") }),
    otherKeys(rule) && h("small", { class: "muted wrap" }, otherKeys(rule)),
  );
}

/**
 * @param {string} kind
 * @param {string} name
 * @returns {Promise<Definition[]>}
 */
async function rulesOf(kind, name) {
  for (let page = 1; ; page++) {
    const { data, meta } = await loadLists(kind, { search: name, page, limit: 1000 });
    const found = data.find((list) => (list.username ?? list.clientid ?? "") === name);
    if (found || !meta.hasnext) return found?.rules ?? [];
  }
}

/**
 * For `catch`: puts the node's refusal of a rule beside that rule.
 * @param {unknown} error
 * @returns {never}
 */
function ifBadRule(error) {
  const [, number, reason] = (error instanceof APIError && /^rule (\d+): (.*)$/s.exec(error.message)) || [];
  throw number ? fieldError(`rule-${number}`, t("This rule is not valid: {reason}", { reason })) : error;
}

/**
 * Shows the node's warnings about the rules as they are in the dialog.
 * @param {HTMLElement} element
 * @param {string} kind
 * @param {Definition[]} rules
 * @param {AbortSignal} closed
 */
function reviewer(element, kind, rules, closed) {
  /** @param {AbortSignal} signal */
  const review = async (signal) => {
    // The name does not matter, and a rule for a client id trusts it whatever its topic will be.
    const drafts = rules.map((rule) => (rule.topic === "" ? { ...rule, topic: "#" } : rule));
    /** @type {IdentityWarning[]} */
    const warnings = await operate("acl.review", { kind, name: "draft", rules: drafts }, signal);
    const numbers = warnings.map(({ rule }) => rule).join(", ");
    const values = { n: warnings.length, numbers };
    replace(
      element,
      identityNotice(warnings, t("Rule {numbers} trusts an unverified name.|Rules {numbers} trust an unverified name.", values)),
    );
  };
  return debounced(closed, review, (error) => replace(element, notice("warning", messageOf(error))));
}

/**
 * @param {string} kind
 * @param {string | null} name null asks for one that has no rules yet
 * @param {() => void} refresh
 */
export async function editRules(kind, name, refresh) {
  const blank = () => ({ permission: "allow", action: "all", topic: "" });
  const stored = name === null ? [] : await rulesOf(kind, name);
  /** @type {Definition[]} */
  const rules = stored.length ? structuredClone(stored) : [blank()];
  const list = h("div", { class: "access-rules" });
  const subject = input({ class: "mono", required: true, "data-path": "name" });
  const warnings = h("div", { "aria-live": "polite" });
  const draw = () => {
    replace(
      list,
      rules.map((rule, index) =>
        ruleRow(rule, index, (step) => {
          rules.splice(index, 1);
          if (step) rules.splice(index + step, 0, rule);
          draw();
        }),
      ),
    );
    review();
  };
  const add = () => {
    rules.push(blank());
    draw();
    list.lastElementChild?.querySelector("input")?.focus();
  };
  const dialog = confirm({
    title: name === null ? t("Add access rules") : t("Access rules of {name}", { name: name || t("All clients") }),
    verb: t("Save"),
    content: [
      name === null && field(subjectKinds()[kind], subject),
      h("p", { class: "muted" }, [
        t("The first rule that applies decides. A filter may contain: "),
        h("code", {}, "${username}"),
        " ",
        h("code", {}, "${clientid}"),
      ]),
      list,
      warnings,
      h("div", { class: "row" }, button([icon("add"), t("Add a rule")], add)),
    ],
    async action() {
      if (name !== null && JSON.stringify(await rulesOf(kind, name)) !== JSON.stringify(stored)) {
        throw new Error(t("Someone else has changed these rules. Close the dialog, and open it again."));
      }
      const mode = !stored.length ? "create" : rules.length ? "replace" : "remove";
      if (rules.length || stored.length)
        await operate("acl.change", {
          mode: kind === "all" ? "replace" : mode,
          lists: [{ kind, name: name ?? subject.value, rules }],
        })
          .catch(ifTaken("name", t("This name has access rules already. Edit those instead.")))
          .catch(ifBadRule);
      refresh();
      announce(t("Saved."));
    },
  });
  const review = reviewer(warnings, kind, rules, dialog.signal);
  list.oninput = review;
  draw();
  if (name !== null) list.querySelector("select")?.focus();
}
