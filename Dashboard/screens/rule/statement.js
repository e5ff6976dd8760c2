// The little that the dashboard reads from SQL itself; the node does the rest.

/**
 * The topic filters and events after FROM.
 * @param {string} sql
 */
export function sources(sql) {
  const list = /\bFROM\s+((?:(?:"[^"]*"|'[^']*')\s*,?\s*)+)/i.exec(sql.replace(/^\s*--.*$/gm, ""))?.[1] ?? "";
  return [...list.matchAll(/"([^"]*)"|'([^']*)'/g)].map((match) => match[1] ?? match[2]);
}

/** @param {string} sql */
export function firstFilter(sql) {
  return sources(sql).find((source) => !/^\$(events|bridges)\//.test(source));
}

/**
 * The events that a statement listens to. An event's topic has two spellings, with `_` or with `/`.
 * @param {string} sql
 * @param {RuleEvent[]} events
 */
export function eventsOf(sql, events) {
  const names = sources(sql).map((source) => {
    if (source.startsWith("$bridges/")) return "bridge_message";
    return source.startsWith("$events/") ? source.slice("$events/".length).replaceAll("/", "_") : "message_publish";
  });
  return events.filter(({ event }) => names.some((name) => name.endsWith(event.replace(".", "_"))));
}
