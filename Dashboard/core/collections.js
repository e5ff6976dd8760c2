// Flat lists and mappings as text: one entry per line, or pasted as JSON or YAML. Every value is a text.

const QUOTED = String.raw`"(?:[^"\\\p{Cc}]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"|'(?:[^'\n]|'')*'`;
/** Between brackets or braces. Unlike in YAML, a placeholder needs no quotes. */
const VALUE = String.raw`${QUOTED}|(?!["'\s])(?:\$\{[^{}\n]*\}|[^,[\]{}\n])+`;
const NAME = String.raw`${QUOTED}|(?!["'\s])(?:\$\{[^{}\n]*\}|[^:,[\]{}\n])+`;
const IS_QUOTED = new RegExp(`^(?:${QUOTED})$`, "u");
const LINE = new RegExp(String.raw`^(${NAME})\s*:(.*)$`, "u");
/** An IPv6 address also begins with a bracket. */
const OPENS_LIST = /^\[(?![\da-f]*:[\da-f]*:[\w:.%]*\])/i;

/** @param {string} text */
function linesOf(text) {
  return text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
}

/**
 * @param {string} written
 * @returns {string}
 */
function unquoted(written) {
  const text = written.trim();
  if (!IS_QUOTED.test(text)) return text;
  return text.startsWith('"') ? JSON.parse(text) : text.slice(1, -1).replaceAll("''", "'");
}

/**
 * What a line cannot hold as it is becomes a JSON string.
 * @param {unknown} value
 * @param {boolean} isAmbiguous
 */
function quoted(value, isAmbiguous = false) {
  const text = String(value);
  return isAmbiguous || !text || /^[\s"']|\s$|[\n\r]/.test(text) ? JSON.stringify(text) : text;
}

/**
 * The entries between brackets or braces.
 * @param {string} text begins with the opening one
 * @param {string} closing
 * @param {string} entry a pattern with a group for each part
 */
function enclosed(text, closing, entry) {
  if (!text.endsWith(closing)) return null;
  const inner = text.slice(1, -1).trim();
  const matches = [...inner.matchAll(new RegExp(String.raw`${entry}\s*(?:,\s*|$)`, "guy"))];
  const isWhole = matches.reduce((length, [match]) => length + match.length, 0) === inner.length;
  return isWhole ? matches.map((match) => match.slice(1).map(unquoted)) : null;
}

/**
 * @param {string} text
 * @returns {string[] | null} null if it is malformed or nested
 */
export function parseList(text) {
  if (OPENS_LIST.test(text.trim())) return enclosed(text.trim(), "]", `(${VALUE})`)?.flat() ?? null;
  const lines = linesOf(text);
  if (lines[0]?.startsWith("- "))
    return lines.every((line) => line.startsWith("- ")) ? lines.map((line) => unquoted(line.slice(2))) : null;
  return lines.map((line) => (line.startsWith('"') ? unquoted(line) : line));
}

/** @param {unknown[]} items */
export function listText(items) {
  return items.map((item) => quoted(item, OPENS_LIST.test(`${item}`) || `${item}`.startsWith("- "))).join("\n");
}

/**
 * @param {string} text
 * @returns {Record<string, string> | null} null if it is malformed or nested, or repeats a name
 */
export function parseMapping(text) {
  const entries = text.trim().startsWith("{")
    ? enclosed(text.trim(), "}", String.raw`(${NAME})\s*:\s*(${VALUE})`)
    : entriesByLine(text);
  const mapping = entries && Object.fromEntries(entries);
  return mapping && Object.keys(mapping).length === entries?.length ? mapping : null;
}

/** @param {string} text */
function entriesByLine(text) {
  const isNested = /^( *)\S.*:[ \t]*\n\1[ \t]+\S/m.test(text);
  const entries = [];
  for (const line of linesOf(text)) {
    // The members of a JSON object may be pasted without its braces.
    const match = LINE.exec(line.startsWith('"') ? line.replace(/,$/, "") : line);
    if (!match || isNested || /^(?:#|- )/.test(line)) return null;
    entries.push(match.slice(1).map(unquoted));
  }
  return entries;
}

/** @param {Record<string, unknown>} mapping */
export function mappingText(mapping) {
  return Object.entries(mapping)
    .map(([name, value]) => `${quoted(name, /^(?:#|- )|[:,[\]{}]/.test(name))}: ${quoted(value)}`)
    .join("\n");
}
