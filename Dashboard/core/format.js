// Numbers, sizes, durations and times, in the user's language.

import { language, t } from "./i18n.js";
import { preference } from "./preferences.js";

export const NONE = "–";

/**
 * Fractions are shown only below 10.
 * @param {number | null | undefined} value
 */
export function number(value) {
  return value == null ? NONE : value.toLocaleString(language, { maximumFractionDigits: value < 10 ? 1 : 0 });
}

/** @param {number | null | undefined} count */
export function bytes(count) {
  if (count == null) return NONE;
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, count)) / 10));
  return `${number(count / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {number | null | undefined} milliseconds */
export function duration(milliseconds) {
  if (milliseconds == null) return NONE;
  const seconds = Math.floor(milliseconds / 1000);
  const [minutes, hours, days] = [60, 3600, 86400].map((unit) => Math.floor(seconds / unit));
  if (days) return t("{days} d {hours} h", { days, hours: hours % 24 });
  if (hours) return t("{hours} h {minutes} min", { hours, minutes: minutes % 60 });
  if (minutes) return t("{minutes} min", { minutes });
  return seconds ? t("{seconds} s", { seconds: number(milliseconds / 1000) }) : `${number(milliseconds)} ms`;
}

/**
 * `2026-01-31 09:12:00.123`, local or in UTC as the user has chosen.
 * @param {number} milliseconds
 */
export function timestamp(milliseconds) {
  const offset = preference("utc") ? 0 : new Date(milliseconds).getTimezoneOffset() * 60000;
  return new Date(milliseconds - offset).toISOString().slice(0, -1).replace("T", " ");
}

/**
 * The reverse of `timestamp`, for the value of a `datetime-local` input.
 * @param {string} text
 */
export function parseTimestamp(text) {
  return Date.parse(preference("utc") ? `${text}Z` : text);
}

/**
 * Without today's date.
 * @param {number} milliseconds
 */
export function time(milliseconds) {
  const text = timestamp(milliseconds);
  return text.slice(0, 10) === timestamp(Date.now()).slice(0, 10) ? text.slice(11) : text;
}

/** @param {number} version */
export function protocol(version) {
  const name = { 3: "3.1", 4: "3.1.1", 5: "5.0" }[version];
  return name ? `MQTT ${name}` : NONE;
}

/**
 * Indents JSON without parsing its numbers, which would round large integers.
 * @param {string} text
 * @returns {string | null} null if it is not JSON
 */
export function indentJSON(text) {
  try {
    JSON.parse(text);
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, 20))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return (depth++, token + line());
    if (token === "}" || token === "]") return (depth--, line() + token);
    return token === "," ? token + line() : token === ":" ? ": " : token.trim();
  });
}

/**
 * One word for a POSIX shell.
 * @param {string} text
 */
export function shellWord(text) {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
