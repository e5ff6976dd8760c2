// Where messages go: topics, events and sources → rules → actions, with their rates and health.

import { loadActionTypes } from "../core/action-types.js";
import { get, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { duration, number } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href, setQuery } from "../core/router.js";
import { poll } from "../core/tasks.js";
import { covers } from "../core/topics.js";
import { button, filterBar, searchInput } from "../components/form.js";
import { icon } from "../components/icon.js";
import { card, pageHeader } from "../components/layout.js";
import { emptyState, errorState, loadingState, messageOf, missingNodes, notice } from "../components/states.js";
import { MAX_ITEMS } from "../components/table.js";
import { hasProblem, panel, rateText } from "./flow/boxes.js";
import { createDiagram } from "./flow/diagram.js";
import { buildGraph, pathsThrough } from "./flow/graph.js";
import { rowRateMeter } from "./flow/row-rates.js";
import { loadSources } from "./source/state.js";

const INTERVAL = 3000;
const MAX_RULES = 500;

/**
 * The same few requests, however many rules there are.
 * @param {AbortSignal} signal
 * @returns {Promise<FlowData>}
 */
async function load(signal) {
  const [rules, sinks, sources] = await Promise.all([
    get("rules", { metrics: true, limit: MAX_ITEMS }, signal),
    get("sinks", { limit: MAX_ITEMS }, signal),
    loadSources(signal),
  ]);
  return { rules, sinks, sources };
}

/**
 * @param {FlowBox} box
 * @param {string} text a part of what the box shows, or a topic
 */
function matches({ name, kind, detail, filter }, text) {
  const isInText = [name, kind, detail].some((part) => part?.toLowerCase().includes(text.toLowerCase()));
  return isInText || (!!filter && text.includes("/") && covers(filter, text));
}

/**
 * The boxes that are on the paths of what each filter finds.
 * @param {FlowBox[]} boxes
 * @param {URLSearchParams} query
 */
function filtered(boxes, query) {
  const text = query.get("search");
  const found = [
    text && boxes.filter((box) => matches(box, text)),
    query.has("problems") && boxes.filter(hasProblem),
    query.has("alone") && boxes.filter(({ id }) => id === query.get("box")),
  ];
  const paths = found.flatMap((some) => (some ? [pathsThrough(some).boxes] : []));
  return boxes.filter((box) => paths.every((path) => path.has(box)));
}

/**
 * @param {FlowBox[]} boxes
 * @returns {[FlowBox[], number]} the first rules with their neighbours, and the number of the other rules
 */
function bounded(boxes) {
  const rules = boxes.filter(({ column }) => column === "rule");
  if (rules.length <= MAX_RULES) return [boxes, 0];
  const kept = new Set(rules.slice(0, MAX_RULES).flatMap((rule) => [rule, ...rule.previous, ...rule.next]));
  return [boxes.filter((box) => kept.has(box)), rules.length - MAX_RULES];
}

/**
 * The last known verdicts and rates would look like the present ones.
 * @param {FlowBox[]} boxes
 */
function forgetStates(boxes) {
  for (const box of boxes) {
    box.health &&= { state: "unknown", reason: "", message: "", next: null };
    Object.assign(box, { rate: null, counters: [], stateLabel: undefined });
  }
}

function newRule() {
  return (
    session.isAdministrator && h("a", { class: "button primary", href: href("new-rule") }, icon("add"), t("New rule"))
  );
}

/** @param {Page} page */
export async function render(page) {
  const { root, signal } = page;
  replace(root, loadingState());
  await loadActionTypes(signal);
  const [warnings, toggles, selection] = [h("div"), h("div", { class: "row" }), h("div", { class: "flow-selection" })];
  const message = h("div", {}, loadingState());
  const change = (/** @type {Query} */ changes) => {
    setQuery(page, changes);
    draw();
  };
  const diagram = createDiagram(signal, (box) => change(box ? { box: box.id } : { box: null, alone: null }));
  const measure = rowRateMeter();
  /** @type {{ boxes: FlowBox[], missing: string[], isCut: boolean, time: number } | null} */
  let latest = null;

  /** @type {(name: string, ...label: Child[]) => Child} */
  const toggle = (name, ...label) =>
    button(label, () => change({ [name]: page.query.has(name) ? null : 1 }), {
      "aria-pressed": String(page.query.has(name)),
    });
  function deselect() {
    const id = page.query.get("box");
    if (!id) return;
    change({ box: null, alone: null });
    if (document.activeElement === document.body) diagram.focus(id);
  }

  function draw() {
    if (!latest) return;
    const { boxes, missing, isCut } = latest;
    const selected = boxes.find(({ id }) => id === page.query.get("box"));
    if (!selected && page.query.has("alone")) setQuery(page, { alone: null });
    const [shown, omitted] = bounded(filtered(boxes, page.query));
    const problems = boxes.filter(hasProblem).length;
    filters.hidden = !boxes.length;
    patch(toggles, toggle("problems", t("Only problems"), " ", h("strong", {}, number(problems))));
    patch(
      message,
      isCut && notice("warning", t("Only the first {n} rules and actions are loaded.", { n: MAX_ITEMS })),
      omitted > 0 && notice("warning", t("Rules that are not drawn: {n}. Use a filter to see them.", { n: omitted })),
      !shown.length && nothing(boxes.length > 0, page.query),
    );
    diagram.element.hidden = !shown.length;
    diagram.draw(shown, selected, missing.length > 0);
    const close = button(icon("close"), deselect, { class: "plain", "aria-label": t("Close") });
    const controls = [toggle("alone", t("Only its paths")), close];
    patch(selection, selected && panel(selected, rateText(selected, missing.length > 0), controls));
  }

  const filters = filterBar(page, draw, searchInput("search", t("Filter by name or topic")));
  filters.append(toggles, h("small", { class: "muted hint" }, t("Select a box to see its paths. Arrow keys move.")));
  filters.hidden = diagram.element.hidden = true;
  const content = card("", null, filters, warnings, message, diagram.element, selection);
  content.classList.add("flow");
  content.addEventListener("keydown", (event) => event.key === "Escape" && deselect());
  replace(root, pageHeader(t("Flow"), { actions: newRule() }), content);
  const refresh = poll(
    signal,
    INTERVAL,
    async (run) => {
      const data = await load(run);
      run.throwIfAborted();
      const lists = [data.rules.meta, data.sinks.meta, data.sources.meta];
      const missing = [...new Set(lists.flatMap((meta) => meta.missing_nodes ?? []))];
      const isCut = lists.some((meta) => meta.hasnext);
      latest = { boxes: buildGraph(data, measure(data.rules)), missing, isCut, time: Date.now() };
      patch(warnings, missingNodes(missing));
      draw();
    },
    (error) => {
      if (!latest) return patch(message, errorState(error, refresh));
      const age = t("Updated {age} ago.", { age: duration(Date.now() - latest.time) });
      patch(warnings, notice("warning", `${messageOf(error)} ${age}`));
      forgetStates(latest.boxes);
      draw();
    },
  );
}

/**
 * @param {boolean} hasBoxes
 * @param {URLSearchParams} query
 */
function nothing(hasBoxes, query) {
  if (!hasBoxes) {
    const text = t("A rule selects messages with SQL and passes them to actions.");
    return emptyState("flow", t("No rules yet"), text, newRule());
  }
  return query.has("search") || query.has("alone")
    ? emptyState("search", t("Nothing matches"), t("Search for a part of an id, a description or a topic."))
    : emptyState("good", t("No problems"), t("No rule, action or source needs attention."));
}
