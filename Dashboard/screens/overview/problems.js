// Each problem of the cluster once, with its cause and the way to its remedy.

import { typeTitle } from "../../core/action-types.js";
import { KINDS } from "../../core/alarm-kinds.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { manualURL } from "../../core/manual.js";
import { href } from "../../core/router.js";
import { alarmPeriod, alarmText, problemItem, subjectOf } from "../../components/alarms.js";
import { healthAdvice, healthStates, healthText } from "../../components/health.js";
import { card } from "../../components/layout.js";
import { payloadCheckURL, ruleURL } from "../../components/links.js";

/** @typedef {import("../../core/cluster-problems.js").ClusterProblem} ClusterProblem */

const MAX_SHOWN = 6;

/**
 * The object that presents a certificate.
 * @param {string} user such as `listener:ssl:default`, `sink:http:alerts` or `cluster`
 * @returns {[about: string, subject: string]}
 */
function certificateUser(user) {
  const [kind, ...id] = user.split(":");
  if (kind === "sink") return ["action", id.join(":")];
  if (kind === "source") return ["source", id.join(":")];
  if (/(^|:)(authentication|authorization):/.test(user)) return ["accessEntry", user];
  return [kind === "listener" || kind === "proxy" ? "listener" : "", user];
}

/**
 * For an alarm about no object that has a screen. Only a kind from a later version leads to the manual.
 * @param {ClusterProblem} problem
 * @returns {[label: string, url: string]}
 */
function areaScreen({ about, subject, alarm }) {
  const kind = alarm?.kind ?? "";
  const alarms = { name: "system", id: "", query: new URLSearchParams({ tab: "alarms" }) };
  if (!KINDS.some(([known]) => known === kind)) return [t("Read the manual"), manualURL(alarms)];
  if (kind === "access_rules_differ") return [t("Open the settings"), href("access", "", { tab: "authenticators" })];
  if (/^(peer_)?rules?_/.test(kind)) return [t("Show the rules"), href("rules")];
  if (kind === "dead_letters_dropped") return [t("Show the dead letters"), href("actions")];
  if (["sessions_dropping", "session_queues_half_full", "publishers_denied"].includes(kind)) return [t("Show the clients"), href("clients")];
  const node = about === "node" ? subject : alarm?.raised[0].node;
  return [t("Show the nodes"), href("system", "", { tab: "nodes", node })];
}

/**
 * The screen on which it is seen or fixed.
 * @param {ClusterProblem} problem
 * @returns {[label: string, url: string]}
 */
function destination(problem) {
  const [about, subject] =
    problem.about === "certificateUser" ? certificateUser(problem.subject) : [problem.about, problem.subject];
  const isAuthorizer = subject.includes("authorization") || problem.alarm?.kind === "authorization";
  const chain = isAuthorizer ? "authorizers" : "authenticators";
  /** @type {Record<string, [string, string]>} */
  const screens = {
    action: [t("Open the action"), href("actions", subject)],
    removedAction: [t("Show the dead letters"), href("actions")],
    rule: [t("Open the rule"), ruleURL(subject)],
    source: [t("Open the source"), href("sources", subject)],
    client: [t("Open the client"), href("clients", subject)],
    listener: [t("Show the listeners"), href("system")],
    archive: [t("Show the archives"), href("archives")],
    payloadCheck: [t("Show the errors"), payloadCheckURL(subject)],
    accessEntry: [t("Open the settings"), href("access", "", { tab: chain })],
  };
  return screens[about] ?? areaScreen(problem);
}

/** @param {ClusterProblem["others"][number]} alarm */
function otherAlarm({ title, raised }) {
  return h("div", { class: "other" }, h("b", {}, title), h("div", {}, alarmText(raised[0])), alarmPeriod(raised));
}

/** @param {ClusterProblem} problem */
function item(problem) {
  const { about, subject, tone, alarm, others, health, error } = problem;
  const links = [destination(problem)];
  if (about === "action" && health?.dead_letters)
    links.push([t("Show the dead letters"), href("actions", subject, { tab: "dead-letters" })]);
  // An alarm's period names the nodes.
  const verdict = health && (alarm ? healthAdvice(health, alarm.title) : healthText(health));
  return problemItem(tone, {
    title: alarm?.title ?? healthStates()[health?.state ?? "unknown"][1],
    subject: [subjectOf(problem), about === "action" && h("span", { class: "muted" }, typeTitle(subject.split(":")[0]))],
    text: verdict ?? (alarm && alarmText(alarm.raised[0], error)),
    note: [alarm && alarmPeriod(alarm.raised), others.map(otherAlarm)],
    controls: links.map(([label, url]) => h("a", { class: "button", href: url }, label)),
  });
}

/** @param {ClusterProblem[]} problems */
export function problemCard(problems) {
  if (!problems.length) return null;
  const list = (/** @type {ClusterProblem[]} */ some) => h("ul", { class: "alarms" }, some.map(item));
  const rest = problems.slice(MAX_SHOWN);
  return card(
    t("Problems"),
    h("a", { href: href("system", "", { tab: "alarms" }) }, t("All alarms")),
    list(problems.slice(0, MAX_SHOWN)),
    rest.length > 0 &&
      h("details", { class: "more" }, h("summary", {}, t("and {n} more", { n: rest.length })), list(rest)),
  );
}
