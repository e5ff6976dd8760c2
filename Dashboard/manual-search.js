// The search field of the manual's pages, and its list of results.

import { h, replace } from "./core/dom.js";
import { excerpt, search } from "./manual-index.js";

const MAX_RESULTS = 30;
const MANUAL = new URL("manual/", import.meta.url);
const language = document.documentElement.lang;

/** @type {{ loading: string, failed: string, found: (count: number, query: string) => string }} */
const WORDS =
  language === "en"
    ? {
        loading: "Searching…",
        failed: "The search could not be loaded. Reload the page.",
        found(count, query) {
          if (count > MAX_RESULTS) return `The best ${MAX_RESULTS} of ${count} sections`;
          return count === 0 ? `Nothing found for “${query}”.` : `${count} ${count === 1 ? "section" : "sections"}`;
        },
      }
    : {
        loading: "正在搜索…",
        failed: "无法加载搜索功能，请刷新页面。",
        found(count, query) {
          if (count > MAX_RESULTS) return `共 ${count} 节，显示最相关的 ${MAX_RESULTS} 节`;
          return count === 0 ? `没有找到“${query}”。多数页面只有英文版，可以试试英文关键词。` : `共 ${count} 节`;
        },
      };

const box = /** @type {HTMLElement} */ (document.querySelector(".search"));
const input = /** @type {HTMLInputElement} */ (box.querySelector("input"));
const status = h("p", { role: "status", class: "muted" });
const list = h("div");
const results = h("div", { class: "results", hidden: true, tabindex: -1 }, status, list);
box.append(results);

/** @type {import("./manual-index.js").Page[] | undefined} */
let pages;

/**
 * @param {string} text
 * @param {RegExp} pattern with one group
 */
function marked(text, pattern) {
  return text.split(pattern).map((part, index) => (index % 2 ? h("mark", {}, part) : part));
}

/**
 * @param {import("./manual-index.js").Hit} hit
 * @param {string} query
 * @param {RegExp} pattern
 */
function result({ page, position }, query, pattern) {
  const [anchor, heading, text] = page.sections[position];
  return h(
    "a",
    { href: new URL(`${page.path}#${anchor}`, MANUAL).href, lang: page.language },
    h("strong", {}, marked(position === 0 ? heading : `${page.sections[0][1]} › ${heading}`, pattern)),
    h("span", { class: "below muted" }, marked(excerpt(text, query, pattern), pattern)),
  );
}

function update() {
  const query = input.value.trim();
  results.hidden = query === "";
  if (!pages || query === "") return;
  const { hits, pattern } = search(pages, query, language);
  replace(status, WORDS.found(hits.length, query));
  replace(list, ...hits.slice(0, MAX_RESULTS).map((hit) => result(hit, query, pattern)));
  results.scrollTop = 0;
}

async function load() {
  replace(status, WORDS.loading);
  try {
    pages = (await import(new URL("sections.js", MANUAL).href)).default;
  } catch (error) {
    replace(status, WORDS.failed);
    throw error;
  }
  if (!results.hidden) update();
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  // An input method uses the same keys.
  if (event.isComposing) return;
  const links = results.hidden ? [] : [...list.querySelectorAll("a")];
  const stops = [input, ...links];
  const at = stops.findIndex((stop) => stop === event.target);
  if (event.key === "ArrowDown") stops[at + 1]?.focus();
  else if (event.key === "ArrowUp") stops[at - 1]?.focus();
  else if (event.key === "Enter" && at === 0) links[0]?.click();
  else if (event.key === "Escape") {
    input.focus();
    results.hidden = true;
  } else return;
  event.preventDefault();
}

for (const type of ["input", "focus", "click"]) input.addEventListener(type, update);
box.addEventListener("keydown", onKey);
list.addEventListener("click", () => (results.hidden = true));
for (const type of ["pointerdown", "focusin"]) {
  addEventListener(type, (event) => {
    if (!event.composedPath().includes(box)) results.hidden = true;
  });
}

// The text of all pages is loaded when the field is first used, which may be before this script runs.
if (document.activeElement === input) {
  update();
  load();
} else input.addEventListener("focus", load, { once: true });
