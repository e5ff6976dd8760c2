// Texts are written in English, and locales/zh.js translates them.

import { preference } from "./preferences.js";

export let language = "en";
/** @type {Record<string, string> | null} */
let translations = null;
/** @type {Record<string, string>} */
let codes = {};

export async function loadLanguage() {
  language = preference("language") ?? (navigator.language.startsWith("zh") ? "zh-CN" : "en");
  const files =
    language === "en" ? [] : await Promise.all([import("../locales/zh.js"), import("../locales/zh-codes.js")]);
  translations = files[0]?.default ?? null;
  codes = files[1]?.default ?? {};
  document.documentElement.lang = language;
}

/**
 * @param {string} text a literal, with `{name}` for a value; `singular|plural` is chosen by the value `n`
 * @param {Record<string, string | number>} values
 */
export function t(text, values = {}) {
  if (translations && !translations[text]) console.error(`Missing translation: ${text}`);
  const [singular, plural = singular] = (translations?.[text] ?? text).split("|");
  return (values.n === 1 ? singular : plural).replace(/\{(\w+)\}/g, (_, name) => values[name].toLocaleString(language));
}

/**
 * The meaning of one of the node's codes, for a reader who may not read its English message.
 * @param {string} code an alarm's kind, `title_` and that, a diagnostic's code, a rule error's name, `health_` and a
 *   verdict's reason, or `type_` and a type of action
 * @returns {string | undefined} undefined in English
 */
export function meaningOf(code) {
  return Object.keys(codes).includes(code) ? codes[code] : undefined;
}
