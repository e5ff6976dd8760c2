// Draws the boxes and edges, and moves the focus among them. One box is in the tab order; the arrow keys reach the others.

import { h, patch, svg } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { sorted } from "../../core/sorting.js";
import { boxView, rateText } from "./boxes.js";
import { edgeLines } from "./edges.js";
import { pathsThrough } from "./graph.js";
import { arrange } from "./layout.js";

/** Below this width the columns become one indented list. */
const NARROW = 720;
/** More moving lines than this cost more CPU time than they are worth. */
const MAX_ANIMATED = 60;

/**
 * @param {FlowLayout} layout
 * @param {FlowPlace} place
 * @param {string} key
 * @param {boolean} isNarrow
 * @returns {FlowPlace | undefined} where a key moves the focus
 */
function neighbour({ places, edges }, place, key, isNarrow) {
  const column = places.filter(({ box }) => isNarrow || box.column === place.box.column);
  return {
    ArrowDown: column[column.indexOf(place) + 1],
    ArrowUp: column[column.indexOf(place) - 1],
    ArrowRight: edges.find(({ from }) => from === place)?.to,
    ArrowLeft: edges.find(({ to }) => to === place)?.from,
    Home: column[0],
    End: column[column.length - 1],
  }[key];
}

/**
 * @param {AbortSignal} signal
 * @param {(box: FlowBox | undefined) => void} select
 */
export function createDiagram(signal, select) {
  const lines = svg("svg", { "aria-hidden": "true" });
  const grid = h("div", { class: "boxes", role: "group", "aria-label": t("Flow") });
  const titles = [t("Topics, events and sources"), t("Rules"), t("Actions")].map((title) => h("h2", {}, title));
  const element = h("div", { class: "diagram" }, h("div", { class: "titles" }, titles), h("div", {}, lines, grid));
  /** @type {FlowLayout} */
  let layout = { places: [], edges: [] };
  let [tabStop, width] = ["", 0];
  let redraw = () => {};

  /**
   * @param {FlowBox[]} boxes
   * @param {FlowBox | undefined} selected
   * @param {boolean} isPartial whether a node's share of the rates is missing
   */
  function draw(boxes, selected, isPartial) {
    redraw = () => draw(boxes, selected, isPartial);
    width = element.clientWidth;
    element.classList.toggle("narrow", width < NARROW);
    layout = arrange(boxes, width < NARROW);
    const { places, edges } = layout;
    const paths = selected && pathsThrough([selected]);
    const stop = places.find(({ key }) => key === tabStop) ?? places.find(({ box }) => box === selected) ?? places[0];
    const views = places.map((place, index) => {
      const { key, box } = place;
      const isSelected = box === selected;
      const isDimmed = !!paths && !paths.boxes.has(box);
      const state = { isSelected, isDimmed, isTabStop: place === stop, rate: rateText(box, isPartial) };
      return [
        index > 0 && place.isFirstOfGroup && h("div", { class: "gap", "data-key": `gap ${key}` }),
        boxView(place, state, () => select(isSelected ? undefined : box)),
      ];
    });
    patch(grid, views);
    const isMoving = (/** @type {FlowBox} */ from, /** @type {FlowBox} */ to) => [from, to].every(carries);
    const moving = edges.filter(({ from, to }) => isMoving(from.box, to.box));
    element.classList.toggle("animated", moving.length <= MAX_ANIMATED);
    const classesOf = (/** @type {FlowBox} */ from, /** @type {FlowBox} */ to) =>
      `${isMoving(from, to) ? "moving" : ""} ${paths ? (paths.hasEdge(from, to) ? "lit" : "dimmed") : ""}`;
    // Edges share their ends, where the last one is seen.
    const weight = (/** @type {FlowLayout["edges"][number]} */ { from, to }) =>
      Number(isMoving(from.box, to.box)) + (paths?.hasEdge(from.box, to.box) ? 2 : 0);
    patch(lines, edgeLines(sorted(edges, weight), grid, width < NARROW, classesOf));
  }

  const keyOf = (/** @type {Event} */ { target }) =>
    (target instanceof Element && target.closest(".box")?.getAttribute("data-key")) || "";
  const controls = (/** @type {string} */ key) =>
    grid.querySelectorAll(`[data-key="${CSS.escape(key)}"] :is(button, a)`);
  /** @param {string} key */
  function focus(key) {
    const [control] = controls(key);
    if (control instanceof HTMLElement) control.focus();
  }
  grid.addEventListener("focusin", (event) => {
    tabStop = keyOf(event);
    for (const control of grid.querySelectorAll('[tabindex="0"]')) control.setAttribute("tabindex", "-1");
    for (const control of controls(tabStop)) control.setAttribute("tabindex", "0");
  });
  grid.addEventListener("keydown", (event) => {
    const place = layout.places.find(({ key }) => key === keyOf(event));
    const hasModifier = event.altKey || event.ctrlKey || event.metaKey;
    const target = place && !hasModifier && neighbour(layout, place, event.key, width < NARROW);
    if (!target) return;
    event.preventDefault();
    focus(target.key);
  });
  // Drawing changes the height, which the observer must not see while it runs.
  const observer = new ResizeObserver(() => element.clientWidth !== width && requestAnimationFrame(() => redraw()));
  observer.observe(element);
  signal.addEventListener("abort", () => observer.disconnect());
  return { element, draw, focus };
}

/**
 * Whether messages pass a box. An input has no rate of its own.
 * @param {FlowBox} box
 */
function carries({ column, rate, health }) {
  return column === "input" ? !health || health.state === "healthy" : !!rate;
}
