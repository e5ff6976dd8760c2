// An alarm's subject, its text and its duration.

import { classify } from "../core/alarms.js";
import { h } from "../core/dom.js";
import { duration, timestamp } from "../core/format.js";
import { meaningOf, t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { icon } from "./icon.js";
import { clientLink, displayName, payloadCheckLink, ruleLink, sinkLink } from "./links.js";
import { causeSentence, englishText, errorText, nextStep, originalText } from "./node-texts.js";

/** @param {{ about: string, subject: string }} problem */
export function subjectOf({ about, subject }) {
  if (about === "action") return sinkLink(subject);
  if (about === "rule") return ruleLink(subject);
  if (about === "client") return clientLink(subject);
  if (about === "source") return h("a", { href: href("sources", subject) }, subject);
  if (about === "payloadCheck") return payloadCheckLink(subject);
  return h("span", { class: "muted" }, displayName(subject));
}

/**
 * The error that an alarm gives as a field. Only the store's alarms have an error as their `reason`.
 * @param {Alarm} alarm
 */
function errorOf({ kind, details }) {
  return kind.startsWith("storage_") ? details.reason : details.error;
}

/**
 * The cause and the next step in the user's language.
 * @param {Alarm} alarm
 * @param {string} [error] the one behind the cause
 * @returns {Child}
 */
export function alarmText(alarm, error = errorOf(alarm)) {
  const { kind, cause, remedy } = alarm;
  const meaning = meaningOf(kind);
  if (!meaning) return [englishText(cause), nextStep(remedy)];
  return [error && causeSentence(errorText(error)), meaning, originalText(cause, remedy)];
}

/** @param {Alarm[]} raised one alarm, on the nodes that have raised it */
export function alarmPeriod(raised) {
  const [{ activated, duration: lasted }] = raised;
  const since = Math.min(...raised.map((alarm) => Date.parse(alarm.activate_at)));
  const nodes = raised.map(({ node }) => node).join(", ");
  const text = activated
    ? t("For {age}, on {nodes}", { age: duration(Math.max(0, Date.now() - since)), nodes })
    : t("From {time} for {age}, on {nodes}", { time: timestamp(since).slice(0, 19), age: duration(lasted), nodes });
  return h("small", { class: "muted" }, text);
}

/**
 * An entry of a list with the class `alarms`.
 * @param {Tone} tone
 * @param {{ title: string, subject: Child, text: Child, note: Child, controls: Child }} parts
 */
export function problemItem(tone, { title, subject, text, note, controls }) {
  return h(
    "li",
    { class: tone },
    icon(tone),
    h("div", {}, h("div", { class: "row" }, h("strong", {}, title), subject), h("div", {}, text), note),
    h("div", { class: "row controls" }, controls),
  );
}

/**
 * @param {Alarm[]} raised one alarm, on the nodes that have raised it
 * @param {Child} controls
 */
export function alarmItem(raised, controls) {
  const [alarm] = raised;
  const classified = classify(alarm);
  return problemItem(alarm.activated ? classified.tone : "neutral", {
    title: classified.title,
    subject: subjectOf(classified),
    text: alarmText(alarm),
    note: alarmPeriod(raised),
    controls,
  });
}
