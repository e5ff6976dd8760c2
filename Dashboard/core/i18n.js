// Texts are written in English, and locales/zh.js translates them.

import { preference } from "./preferences.js";

export let language = "en";
/** @type {Record<string, string> | null} */
let translations = null;

export async function loadLanguage() {
  language = preference("language") ?? (navigator.language.startsWith("zh") ? "zh-CN" : "en");
  translations = language === "en" ? null : (await import("../locales/zh.js")).default;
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
