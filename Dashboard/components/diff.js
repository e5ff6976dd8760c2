import { h } from "../core/dom.js";
import { preformatted } from "./code.js";

/** Above this many pairs of lines, the texts are shown as wholly replaced. */
const MAX_PAIRS = 1000000;

/**
 * A line-by-line difference, by the longest common subsequence.
 * @param {string} oldText
 * @param {string} newText
 */
export function diffView(oldText, newText) {
  const [before, after] = [oldText, newText].map((text) => (text ? text.split("\n") : []));
  const isSmall = before.length * after.length <= MAX_PAIRS;
  const common = isSmall ? [...before, ""].map(() => new Uint32Array(after.length + 1)) : [];
  for (let i = common.length - 2; i >= 0; i--) {
    for (let j = after.length - 1; j >= 0; j--) {
      common[i][j] = before[i] === after[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }
  const lines = [];
  for (let i = 0, j = 0; i < before.length || j < after.length; ) {
    if (before[i] === after[j]) lines.push(h("span", { class: "diff" }, `  ${(i++, after[j++])}\n`));
    else if (i < before.length && (!isSmall || j === after.length || common[i + 1][j] >= common[i][j + 1])) {
      lines.push(h("del", { class: "diff" }, `- ${before[i++]}\n`));
    } else lines.push(h("ins", { class: "diff" }, `+ ${after[j++]}\n`));
  }
  return preformatted(lines);
}
