// The lines between boxes that the browser has laid out.

import { svg } from "../../core/dom.js";

/** @typedef {{ left: number, right: number, top: number, bottom: number, middle: number }} Bounds */
/** @typedef {[x: number, y: number]} Point */

/** The straight end of an edge, which carries the rate. */
const INLET = 58;
const CORNER = 7;
const ARROW = 5;

/**
 * Horizontal and vertical lines with round corners.
 * @param {Point[]} points
 */
function rounded(points) {
  /** @type {(from: Point, to: Point) => string} */
  const towards = ([x, y], [toX, toY]) => {
    const step = Math.min(CORNER, Math.hypot(toX - x, toY - y) / 2);
    return `${x + Math.sign(toX - x) * step} ${y + Math.sign(toY - y) * step}`;
  };
  const corners = points
    .slice(1, -1)
    .map((point, index) => `L${towards(point, points[index])}Q${point} ${towards(point, points[index + 2])}`);
  return `M${points[0]}${corners.join("")}L${points[points.length - 1]}`;
}

/**
 * @param {Bounds} from
 * @param {Bounds} to
 * @param {boolean} isNarrow
 */
function forward(from, to, isNarrow) {
  if (isNarrow) {
    const x = from.left + 10;
    return rounded([
      [x, from.bottom],
      [x, to.middle],
      [to.left, to.middle],
    ]);
  }
  const end = to.left - INLET;
  const bend = (from.right + end) / 2;
  return `M${from.right} ${from.middle}C${bend} ${from.middle} ${bend} ${to.middle} ${end} ${to.middle}H${to.left}`;
}

/**
 * Leaves a republish to the right. In columns it returns through the gap above its target's row.
 * @param {Bounds} from
 * @param {Bounds} to
 * @param {number} lane keeps the lines to different targets apart
 * @param {boolean} isNarrow
 */
function back(from, to, lane, isNarrow) {
  const x = from.right + (isNarrow ? 11 + 3 * lane : 12 + 5 * lane);
  const [left, above] = [to.left - 16, to.top - 9];
  /** @type {Point[]} */
  const ending = isNarrow
    ? [
        [x, to.middle],
        [to.right, to.middle],
      ]
    : [
        [x, above],
        [left, above],
        [left, to.middle],
        [to.left, to.middle],
      ];
  return rounded([[from.right, from.middle], [x, from.middle], ...ending]);
}

/**
 * @param {FlowLayout["edges"]} edges
 * @param {HTMLElement} grid has an element for each place, with its key
 * @param {boolean} isNarrow
 * @param {(from: FlowBox, to: FlowBox) => string} classesOf
 */
export function edgeLines(edges, grid, isNarrow, classesOf) {
  /** @type {Map<string | undefined, Bounds>} */
  const bounds = new Map();
  for (const element of grid.children) {
    if (!(element instanceof HTMLElement)) continue;
    const { offsetLeft: left, offsetTop: top, offsetWidth: width, offsetHeight: height } = element;
    bounds.set(element.dataset.key, { left, top, right: left + width, bottom: top + height, middle: top + height / 2 });
  }
  const returning = edges.filter(({ to }) => to.box.column === "input");
  const targets = [...new Set(returning.map(({ to }) => to.key))].sort();
  return edges.flatMap(({ from, to }) => {
    const [start, end] = [bounds.get(from.key), bounds.get(to.key)];
    if (!start || !end) return [];
    const isBack = to.box.column === "input";
    const line = isBack ? back(start, end, targets.indexOf(to.key) % 3, isNarrow) : forward(start, end, isNarrow);
    const [tip, length] = isBack && isNarrow ? [end.right, ARROW] : [end.left, -ARROW];
    return svg(
      "g",
      { class: `${isBack ? "back" : ""} ${classesOf(from.box, to.box)}`, "data-edge": `${from.box.id} > ${to.box.id}` },
      svg("path", { class: "line", d: line }),
      svg("path", { class: "arrow", d: `M${tip} ${end.middle}l${length} -3.5v7z` }),
    );
  });
}
