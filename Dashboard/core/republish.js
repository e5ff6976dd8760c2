// A rule's republish and console actions, and which topic filters the messages of a republish can match.

const PLACEHOLDER = /\$\{[^}]*\}/g;
/** Stands for a placeholder. No topic has this character. */
const ANY = "\0";

/**
 * @param {Rule} rule
 * @returns {{ position: number, item: Definition, settings: Definition }[]} the position is among all actions, from 1
 */
export function republishesOf({ actions }) {
  return [actions].flat().flatMap((item, index) => {
    if (typeof item !== "object" || !(item?.function === "republish" || item?.republish)) return [];
    return [{ position: index + 1, item, settings: item.republish ?? item.args ?? {} }];
  });
}

/** @param {Rule} rule */
export function printsRows({ actions }) {
  return [actions]
    .flat()
    .some((item) => item && typeof item === "object" && (item.function === "console" || "console" in item));
}

/**
 * Whether a level with placeholders can stand for some levels of a filter. A value may contain slashes.
 * @param {string} level
 * @param {string[]} wanted
 */
function canFill(level, wanted) {
  const [start, end] = [level.slice(0, level.indexOf(ANY)), level.slice(level.lastIndexOf(ANY) + 1)];
  const [first, last] = [wanted[0], wanted[wanted.length - 1]];
  const isWildcard = (/** @type {string} */ part) => part === "+" || part === "#";
  return (isWildcard(first) || first.startsWith(start)) && (isWildcard(last) || last.endsWith(end));
}

/**
 * Whether the rows alone decide how the topics of a template begin.
 * @param {string} template
 */
export function isOpenEnded(template) {
  return template.startsWith("${");
}

/**
 * A template that `isOpenEnded` could reach almost any filter, so only those that begin with a wildcard count.
 * @param {string} template such as `alerts/${clientid}`
 * @returns {(filter: string) => boolean} whether one of its topics can match a filter
 */
export function reachOf(template) {
  const levels = template.replace(PLACEHOLDER, ANY).replace(/^\$delayed\/[^/]*\//, "").split("/");
  return (filter) => {
    const isWide = /^[+#]/.test(filter);
    if (isWide ? levels[0].startsWith("$") : isOpenEnded(template)) return false;
    const wanted = filter.split("/");
    // How many of the filter's levels the template's levels so far can have matched.
    let counts = [0];
    for (const level of levels) {
      if (counts.some((count) => wanted[count] === "#")) return true;
      const fits = (/** @type {number} */ from, /** @type {number} */ to) =>
        level.includes(ANY)
          ? to > from && canFill(level, wanted.slice(from, to))
          : to === from + 1 && (wanted[from] === "+" || wanted[from] === level);
      counts = wanted.map((_, index) => index + 1).filter((to) => counts.some((from) => fits(from, to)));
      if (!counts.length) return false;
      if (wanted[counts[counts.length - 1] - 1] === "#") return true;
    }
    return counts.some((count) => count === wanted.length || wanted[count] === "#");
  };
}
