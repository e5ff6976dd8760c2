// Loading, empty and error states, and notices.

import { h, patch } from "../core/dom.js";
import { duration } from "../core/format.js";
import { meaningOf, t } from "../core/i18n.js";
import { poll } from "../core/tasks.js";
import { icon } from "./icon.js";

/** @param {unknown} error */
export function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}

export function loadingState() {
  return h(
    "div",
    { class: "loading", role: "status", "aria-label": t("Loading") },
    [1, 2, 3].map(() => h("span")),
  );
}

/**
 * @param {import("./icon.js").IconName} symbol
 * @param {string} title
 * @param {Child} text
 * @param {Child} [nextStep]
 */
export function emptyState(symbol, title, text, nextStep) {
  return h("div", { class: "empty" }, icon(symbol), h("strong", {}, title), h("p", {}, text), nextStep);
}

/**
 * @param {unknown} error
 * @param {() => unknown} retry
 */
export function errorState(error, retry) {
  return h(
    "div",
    { class: "empty bad", role: "alert" },
    icon("bad"),
    h("strong", {}, t("The data cannot be loaded")),
    h("p", {}, messageOf(error)),
    h("button", { type: "button", onclick: () => retry() }, t("Try again")),
  );
}

/**
 * @param {Tone} tone
 * @param {Child[]} content
 */
export function notice(tone, ...content) {
  return h("div", { class: `notice ${tone}`, role: tone === "bad" && "alert" }, icon(tone), h("div", {}, content));
}

/** @param {string[] | undefined} nodes */
export function missingNodes(nodes) {
  return (
    !!nodes?.length &&
    notice("warning", t("{nodes} did not answer, so this is incomplete.", { nodes: nodes.join(", ") }))
  );
}

/**
 * A state, in colour, shape and words.
 * @param {Tone} tone
 * @param {string} text
 */
export function badge(tone, text) {
  return h("span", { class: `badge ${tone}` }, tone !== "neutral" && icon(tone), text);
}

/**
 * A region that keeps itself up to date. When a refresh fails, it keeps its data and says how old that is.
 * @template Data
 * @param {AbortSignal} signal
 * @param {(signal: AbortSignal) => Promise<Data>} load
 * @param {(data: Data) => Child} view must not keep state in its nodes: see `patch`
 */
export function liveRegion(signal, load, view, interval = 3000) {
  const [warning, content] = [h("div"), h("div", { class: "stack" }, loadingState())];
  let updatedAt = 0;
  let redraw = () => {};
  const refresh = poll(
    signal,
    interval,
    async (run) => {
      const data = await load(run);
      run.throwIfAborted();
      updatedAt = Date.now();
      patch(warning);
      redraw = () => patch(content, view(data));
      redraw();
    },
    (error) => {
      if (!updatedAt) return patch(content, errorState(error, refresh));
      const age = t("Updated {age} ago.", { age: duration(Date.now() - updatedAt) });
      patch(warning, notice("warning", `${messageOf(error)} ${age}`));
    },
  );
  return { element: h("div", { class: "stack" }, warning, content), refresh, redraw: () => redraw() };
}

/**
 * A short confirmation or failure, which goes away by itself.
 * @param {Tone} tone
 * @param {string} text
 */
export function toast(tone, text) {
  const element = h("div", { class: "toast", role: "status" }, notice(tone, text));
  document.querySelector(".toast")?.remove();
  (document.querySelector("dialog[open]") ?? document.body).append(element);
  setTimeout(() => element.remove(), tone === "good" ? 4000 : 12000);
}

/**
 * A confirmation after a dialog's action. A toast would go away with the dialog that is still open.
 * @param {string} text
 */
export function announce(text) {
  setTimeout(() => toast("good", text));
}

/**
 * One of the node's English messages, after the meaning of its code if the user reads another language.
 * @param {string | undefined} code
 * @param {Child} message
 */
export function nodeMessage(code, message) {
  const meaning = meaningOf(code ?? "");
  if (!meaning) return h("span", { lang: "en" }, message);
  return [meaning, h("small", { class: "below", lang: "en" }, message)];
}
