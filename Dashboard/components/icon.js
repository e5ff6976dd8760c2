import { svg } from "../core/dom.js";

/** Strokes on a grid of 24. */
const PATHS = {
  overview: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  rules: "M4 5h16l-6 8v6l-4-2v-4z",
  sources: "M3 12h12M11 8l4 4-4 4M14 4h6v16h-6",
  webhooks: "M21 3 10 14M21 3l-7 18-4-7-7-4z",
  deliveries: "M4 13 6.5 5h11L20 13v6H4zM4 13h5l1 2h4l1-2h5",
  messages: "M4 5h16v11H10l-4 4v-4H4zM8 9h8M8 12h5",
  clients: "M7 7h10v10H7zM10 3v4M14 3v4M10 17v4M14 17v4M3 10h4M3 14h4M17 10h4M17 14h4",
  topics: "M4 4h6v4H4zM14 10h6v4h-6zM14 17h6v4h-6zM7 8v11h7M7 12h7",
  access: "M12 3l8 3v6c0 5-4 8-8 9-4-1-8-4-8-9V6zM9 12l2 2 4-4",
  system: "M4 4h16v6H4zM4 14h16v6H4zM8 7v.1M8 17v.1",
  flow: "M3 9.5h5v5H3zM16 4h5v5h-5zM16 15h5v5h-5zM8 12h4M16 6.5h-4v11h4",
  manual: "M12 6c-2-1.5-5-2-9-2v14c4 0 7 .5 9 2 2-1.5 5-2 9-2V4c-4 0-7 .5-9 2zM12 6v14",
  database: "M20 6c0 4-16 4-16 0s16-4 16 0v12c0 4-16 4-16 0V6M4 12c0 4 16 4 16 0",
  key: "M11 15a4 4 0 1 1-8 0 4 4 0 0 1 8 0M10 12l9-8M16 7l3 3",
  series: "M4 4v16h16M7 15l4-5 3 3 5-7",
  event: "M13 3 5 14h6l-1 7 8-11h-6z",
  republish: "M17 3l3 3-3 3M4 12v-2a4 4 0 0 1 4-4h12M7 21l-3-3 3-3M20 12v2a4 4 0 0 1-4 4H4",
  up: "M6 15l6-6 6 6",
  sort: "M7 9l5-5 5 5M7 15l5 5 5-5",
  open: "M9 6l6 6-6 6",
  search: "M17 10.5a6.5 6.5 0 1 1-13 0 6.5 6.5 0 0 1 13 0M15.5 15.5 20 20",
  good: "M21 12a9 9 0 1 1-18 0 9 9 0 0 1 18 0M8 12l3 3 5-6",
  warning: "M12 4 2.5 20h19zM12 10v4M12 17v.1",
  bad: "M21 12a9 9 0 1 1-18 0 9 9 0 0 1 18 0M9 9l6 6M15 9l-6 6",
  neutral: "M21 12a9 9 0 1 1-18 0 9 9 0 0 1 18 0M12 11v5M12 8v.1",
  add: "M12 5v14M5 12h14",
  close: "M6 6l12 12M18 6 6 18",
  delete: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  file: "M6 3h8l4 4v14H6zM14 3v4h4",
  settings: "M4 7h9M17 7h3M4 17h3M11 17h9M17 7a2 2 0 1 1-4 0 2 2 0 0 1 4 0M11 17a2 2 0 1 1-4 0 2 2 0 0 1 4 0",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {IconName} name */
export function icon(name) {
  return svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: PATHS[name] }));
}
