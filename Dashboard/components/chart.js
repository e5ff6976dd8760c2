// Charts in inline SVG. A line chart covers the last hour; a gap in the samples is a gap in its line.

import { h, patch, svg } from "../core/dom.js";
import { number, timestamp } from "../core/format.js";
import { t } from "../core/i18n.js";

export const PERIOD = 3600000;
/** Samples are 10 s apart. */
const MAX_GAP = 25000;
const SIZE = 1000;
const STRETCHED = { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: "none", "aria-hidden": "true" };

/** @typedef {[time: number, value: number]} Point */
/** @typedef {{ label: string, colour: string, points: Point[] }} Series */

/**
 * @param {Point[]} points
 * @param {number} end the time at the right edge
 * @param {number} top the value at the upper edge
 * @param {string} colour a class
 */
function plot(points, end, top, colour, period = PERIOD) {
  /** @type {string[][][]} */
  const runs = [];
  points.forEach(([time, value], index) => {
    if (index === 0 || time - points[index - 1][0] > MAX_GAP) runs.push([]);
    runs[runs.length - 1].push([1 - (end - time) / period, 1 - value / top].map((part) => (part * SIZE).toFixed(1)));
  });
  const lines = runs.map((run) => `M${run.join("L")}h0`);
  const areas = runs.map((run, index) => `${lines[index]}V${SIZE}H${run[0][0]}Z`);
  return svg(
    "g",
    { class: colour },
    svg("path", { class: "area", d: areas.join("") }),
    svg("path", { class: "line", d: lines.join("") }),
  );
}

/**
 * A node that has just started has less than an hour, which would be a speck.
 * @param {Point[]} points
 */
function extent(points) {
  const end = points[points.length - 1]?.[0] ?? Date.now();
  const span = end - (points[0]?.[0] ?? end);
  return { end, period: [PERIOD / 15, PERIOD / 3].find((period) => span <= period) ?? PERIOD };
}

/**
 * @param {Point[]} points
 * @param {string} colour
 */
export function sparkline(points, colour) {
  const top = Math.max(1, ...points.map(([, value]) => value)) * 1.15;
  const { end, period } = extent(points);
  return svg("svg", { class: "sparkline", ...STRETCHED }, plot(points, end, top, colour, period));
}

/**
 * Four times a round number.
 * @param {number} value
 */
function axisTop(value) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(1, value / 4)));
  return 4 * unit * ([1, 2, 3, 4, 5, 6, 8].find((step) => 4 * unit * step >= value) ?? 10);
}

/**
 * A line chart with axes. Its legend shows the values under the pointer.
 * @param {string} label
 */
export function lineChart(label) {
  const [legend, scale, times] = ["legend", "scale", "times"].map((name) => h("div", { class: name }));
  const canvas = svg("svg", STRETCHED);
  /** @type {Series[]} */
  let series = [];
  /** @type {number | null} from 0 at the left edge to 1 */
  let pointer = null;

  function draw() {
    const all = series[0]?.points ?? [];
    const { end, period } = extent(all);
    const top = axisTop(Math.max(0, ...series.flatMap(({ points }) => points.map(([, value]) => value))));
    const wanted = end - (1 - (pointer ?? 1)) * period;
    const index = all.findIndex(([time]) => time >= wanted - 5000);
    const x = index < 0 ? 0 : (1 - (end - all[index][0]) / period) * SIZE;
    const quarters = [0, 1, 2, 3, 4];
    patch(
      canvas,
      svg("path", { class: "grid", d: quarters.map((step) => `M0 ${(step * SIZE) / 4}H${SIZE}`).join("") }),
      series.map(({ points, colour }) => plot(points, end, top, colour, period)),
      pointer !== null && index >= 0 && svg("path", { class: "cursor", d: `M${x} 0V${SIZE}` }),
    );
    patch(
      scale,
      quarters.map((step) => h("span", {}, number(top * (1 - step / 4)))),
    );
    patch(
      times,
      quarters.map((step) => h("span", {}, timestamp(end - period * (1 - step / 4)).slice(11, 16))),
    );
    patch(
      legend,
      series.map(({ label: name, colour, points }) =>
        h("span", { class: colour }, h("i"), name, h("strong", {}, number(points[index]?.[1]))),
      ),
      h("span", { class: "muted" }, index < 0 ? t("Collecting samples…") : timestamp(all[index][0]).slice(11, 19)),
    );
  }

  const area = h("div", { class: "plot", role: "img", "aria-label": label }, canvas);
  area.onpointermove = area.onpointerleave = (event) => {
    const box = area.getBoundingClientRect();
    pointer = event.type === "pointerleave" ? null : (event.clientX - box.left) / box.width;
    draw();
  };
  return {
    element: h("div", { class: "chart" }, legend, scale, area, times),
    /** @param {Series[]} next all with the same times */
    set(next) {
      series = next;
      draw();
    },
  };
}

/**
 * Counts by period, with axes.
 * @param {string} label
 * @param {{ time: number, count: number }[]} bars by time; a period without one has nothing
 * @param {{ since: number, until: number, step: number }} period
 * @param {(since: number, until: number) => void} select is given the period of the bar that was clicked
 */
export function barChart(label, bars, { since, until, step }, select) {
  const start = Math.min(since, bars[0].time);
  const length = Math.max(until, bars[bars.length - 1].time + step) - start;
  const top = axisTop(Math.max(...bars.map(({ count }) => count)));
  const halves = [0, 0.5, 1];
  const [from, to] = length > 86400000 ? [5, 16] : length > 300000 ? [11, 16] : [11, 19];
  const shapes = bars.map(({ time, count }) => {
    // Even one row among millions stays visible.
    const height = Math.max(15, (count / top) * SIZE);
    const place = {
      x: ((time - start) / length) * SIZE,
      y: SIZE - height,
      width: (step / length) * SIZE * 0.9,
      height,
    };
    const bar = svg("rect", place, svg("title", {}, `${timestamp(time).slice(0, 19)} · ${number(count)}`));
    bar.onclick = () => select(time, time + step);
    return bar;
  });
  const grid = svg("path", { class: "grid", d: halves.map((part) => `M0 ${part * SIZE}H${SIZE}`).join("") });
  const total = number(bars.reduce((sum, { count }) => sum + count, 0));
  return h(
    "div",
    { class: "chart bars" },
    h("div", { class: "legend" }, h("span", { class: "first" }, h("i"), label, h("strong", {}, total))),
    h(
      "div",
      { class: "scale" },
      halves.map((part) => h("span", {}, number(top * (1 - part)))),
    ),
    h("div", { class: "plot", role: "img", "aria-label": label }, svg("svg", STRETCHED, grid, shapes)),
    h(
      "div",
      { class: "times" },
      halves.map((part) => h("span", {}, timestamp(start + length * part).slice(from, to))),
    ),
  );
}

/**
 * The shares of a whole, side by side.
 * @param {[label: string, count: number, colour: string][]} parts
 */
export function shareBar(parts) {
  const total = parts.reduce((sum, [, count]) => sum + count, 0);
  const label = parts.map(([name, count]) => `${name} ${number(count)}`).join(", ");
  let x = 0;
  const bars = parts
    .filter(([, count]) => count > 0)
    .map(([, count, colour]) => {
      // Even one error in a million stays visible.
      const width = Math.max(2, (100 * count) / total);
      x = Math.min(100, x + width);
      return svg("rect", { class: colour, x: x - width, width, height: 1 });
    });
  const attributes = { class: "share", viewBox: "0 0 100 1", preserveAspectRatio: "none", role: "img" };
  return svg("svg", attributes, svg("title", {}, label), bars);
}

/**
 * A few values over their own period and range, with the lowest and the highest written out.
 * @param {string} label
 * @param {Point[]} points at least one
 */
export function valuePlot(label, points) {
  const values = points.map(([, value]) => value);
  const [low, high] = [Math.min(...values), Math.max(...values)];
  const [start, period] = [points[0][0], points[points.length - 1][0] - points[0][0]];
  const line = points.map(([time, value], index) => {
    const x = period > 0 ? (time - start) / period : index / Math.max(1, points.length - 1);
    const y = high > low ? 0.95 - (0.9 * (value - low)) / (high - low) : 0.5;
    return [x, y].map((part) => (part * SIZE).toFixed(1));
  });
  return h(
    "div",
    { class: "figure" },
    h("span", { class: "label" }, label),
    h("span", { class: "value" }, h("strong", {}, values[values.length - 1]), h("small", {}, `${low} – ${high}`)),
    svg(
      "svg",
      { class: "sparkline", ...STRETCHED },
      svg("g", { class: "first" }, svg("path", { class: "line", d: `M${line.join("L")}h0` })),
    ),
  );
}
