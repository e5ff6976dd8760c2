// Topic filters.

/**
 * A topic that a filter matches.
 * @param {string} filter
 */
export function exampleTopic(filter) {
  return filter
    .split("/")
    .map((level) => (level === "+" || level === "#" ? "test" : level))
    .join("/");
}

/**
 * Whether a filter matches a topic, or all the topics of another filter.
 * @param {string} filter
 * @param {string} topic
 */
export function covers(filter, topic) {
  if (topic.startsWith("$") && /^[+#]/.test(filter)) return false;
  const [wanted, levels] = [filter.split("/"), topic.split("/")];
  for (const [index, level] of wanted.entries()) {
    if (level === "#") return true;
    if (index >= levels.length || levels[index] === "#" || (level !== "+" && level !== levels[index])) return false;
  }
  return wanted.length === levels.length;
}
