// Each problem of the cluster once, with its cause and the way to its remedy.

import { typeTitle } from "../../core/action-types.js";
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
 * The screen on which it is fixed, or else the manual.
 * @param {ClusterProblem} problem
 * @returns {[label: string, url: string]}
 */
function destination({ about, subject, alarm }) {
  const chain = subject.includes("authorization") || alarm?.kind === "authorization" ? "authorizers" : "authenticators";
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
  const alarms = { name: "system", id: "", query: new URLSearchParams({ tab: "alarms" }) };
  return screens[about] ?? [t("Read the manual"), manualURL(alarms)];
}

/** @param {ClusterProblem} problem */
function item(problem) {
  const { about, subject, tone, alarm, health } = problem;
  const links = [destination(problem)];
  if (about === "action" && health?.dead_letters)
    links.push([t("Show the dead letters"), href("actions", subject, { tab: "dead-letters" })]);
  // An alarm's period names the nodes.
  const verdict = health && (alarm ? healthAdvice(health, alarm.title) : healthText(health));
  return problemItem(tone, {
    title: alarm?.title ?? healthStates()[health?.state ?? "unknown"][1],
    subject: [subjectOf(problem), about === "action" && h("span", { class: "muted" }, typeTitle(subject.split(":")[0]))],
    text: verdict ?? (alarm && alarmText(alarm.raised[0])),
    note: alarm && alarmPeriod(alarm.raised),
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
