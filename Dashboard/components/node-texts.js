// The node's alarms and verdicts in the dashboard's words. The node writes them in English, for a terminal.

import { h } from "../core/dom.js";
import { language, meaningOf, t } from "../core/i18n.js";
import ERRORS from "../locales/zh-errors.js";
import { withDisplayNames } from "./links.js";

/** The commands that a screen replaces. Others, such as `cluster join`, are the only way, and stay. */
const COMMAND = "sluice ctl (?:actions|dlq|sources|payloads|acl|rules show|rules state|cluster status|alarms activated)";
/** Anything up to a semicolon or the end of a sentence. */
const CLAUSE = String.raw`(?:[^;.]|\.(?! |$))*`;
const COMMAND_PHRASES = [
  String.raw` \(${COMMAND}[^)]*\)`,
  `(?<!Next): ${COMMAND}${CLAUSE}`,
  String.raw`(?:; |\. Next: )${CLAUSE}?${COMMAND}${CLAUSE}`,
].map((pattern) => new RegExp(pattern, "g"));

/**
 * In English, without commands and internal ids.
 * @param {string} text
 */
export function plainText(text) {
  const rest = withDisplayNames(COMMAND_PHRASES.reduce((left, phrase) => left.replace(phrase, ""), text));
  return rest.replace(/^(?:an?|the|every|rows) /, (word) => word[0].toUpperCase() + word.slice(1)).replace(/[^.]$/, "$&.");
}

/**
 * An error of a connection, a request or a rule, as far as it can be translated.
 * @param {string} detail
 */
export function errorText(detail) {
  if (language === "en") return detail;
  const translated = ERRORS.reduce((text, [pattern, words]) => text.replace(pattern, words), detail);
  return meaningOf(detail) ?? translated.replace(/: (?=\p{Script=Han})/gu, t(": "));
}

/**
 * The translatable errors that an English sentence names; empty if there are none.
 * @param {string} message
 */
export function errorsIn(message) {
  /** @type {string[]} */
  const found = [];
  let rest = message;
  for (const [pattern, words] of ERRORS) {
    const [error] = pattern.exec(rest) ?? [];
    if (!error) continue;
    found.push(error.replace(pattern, words));
    rest = rest.replace(error, "");
  }
  return found.join(t(": "));
}

/**
 * What stands before a translated meaning.
 * @param {string} error
 */
export function causeSentence(error) {
  return t("Cause: ") + error.replace(/。?$/, "。");
}

/**
 * Folds away the English text, which has names and numbers that a translated meaning lacks.
 * @param {string} text
 */
export function originalText(text) {
  const summary = h("summary", {}, t("The node's own words"));
  return h("details", { class: "original" }, summary, h("span", { lang: "en" }, plainText(text)));
}
