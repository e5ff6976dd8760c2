// Puts the problems of a form beside their fields.
//
// A problem has the path of its key. A control or a group names its key in `data-path`, and an element with
// `data-scope` puts its keys in front of the paths inside it. The level `parameters` does not count, since an inline
// action may leave it out.

import { h, replace, uniqueId } from "../core/dom.js";
import { debounced } from "../core/tasks.js";
import { problemView, validityText } from "./problem-texts.js";
import { messageOf, notice } from "./states.js";

/** @typedef {(signal: AbortSignal) => Promise<FieldProblem[]>} Check */

const CONTROLS = "input, select, textarea";

/** The controls that the user has edited, and the places that a save has objected to. Others show no problem. */
const revealed = new WeakSet();
/** @type {WeakMap<Element, HTMLElement>} */
const messages = new WeakMap();
/** @type {WeakMap<Element, (kind: string | undefined) => boolean>} */
const filters = new WeakMap();

/**
 * For a form with several objects, which may have keys of the same name.
 * @param {Element} element
 * @param {(kind: string | undefined) => boolean} accepts whether its fields take the problems of such an object
 */
export function limitProblems(element, accepts) {
  filters.set(element, accepts);
}

/** @param {string[]} path */
function significant(path) {
  return path.filter((key) => key && key !== "parameters");
}

/**
 * @param {HTMLElement} target
 * @param {HTMLElement} root
 * @param {string | undefined} kind
 * @returns {string[]} empty if it takes no problem of that kind of object
 */
function pathOf(target, root, kind) {
  const parts = [target.dataset.path];
  for (let at = /** @type {HTMLElement | null} */ (target); at && at !== root; at = at.parentElement) {
    if (at.hidden || filters.get(at)?.(kind) === false) return [];
    parts.unshift(at.dataset.scope);
  }
  return significant(parts.join(".").split("."));
}

/**
 * The control or group that has the longest part of a problem's path.
 * @param {FieldProblem} problem
 * @param {HTMLElement} root
 * @returns {{ target?: HTMLElement, rest: string[] }}
 */
function placeOf({ control, path, kind, subject }, root) {
  const keys = significant(path);
  /** @type {{ target?: HTMLElement, rest: string[] }} */
  let best = { target: control, rest: keys };
  if (control || subject) return best;
  for (const target of /** @type {NodeListOf<HTMLElement>} */ (root.querySelectorAll("[data-path], [data-scope]"))) {
    const own = pathOf(target, root, kind);
    if (!own.length || own.some((key, index) => key !== keys[index])) continue;
    const gain = best.rest.length - (keys.length - own.length);
    if (gain > 0 || (gain === 0 && best.target?.contains(target))) best = { target, rest: keys.slice(own.length) };
  }
  return best;
}

/**
 * @param {Element} target
 * @param {(ids: string[]) => string[]} change
 */
function changeDescription(target, change) {
  const ids = change(target.getAttribute("aria-describedby")?.split(" ") ?? []).join(" ");
  if (ids) target.setAttribute("aria-describedby", ids);
  else target.removeAttribute("aria-describedby");
}

/**
 * @param {HTMLElement} target
 * @param {Child} content nothing if the control shows the problem itself
 */
function mark(target, content) {
  if (messages.has(target)) return;
  const message = h("small", { id: uniqueId(), class: "field-error", tabindex: -1, hidden: !content }, content);
  messages.set(target, message);
  if (target.matches(CONTROLS)) {
    target.setAttribute("aria-invalid", "true");
    changeDescription(target, (ids) => [message.id, ...ids]);
    target.after(message);
  } else (target.querySelector(":scope > summary + *") ?? target).prepend(message);
}

/** @param {Element} target */
function unmark(target) {
  const message = messages.get(target);
  if (!message) return;
  messages.delete(target);
  message.remove();
  target.removeAttribute("aria-invalid");
  changeDescription(target, (ids) => ids.filter((id) => id !== message.id));
}

/**
 * @param {HTMLElement} root
 * @returns {FieldProblem[]} what `required`, `pattern` and the like object to
 */
function invalidControls(root) {
  const controls = [.../** @type {NodeListOf<import("./form.js").Control>} */ (root.querySelectorAll(CONTROLS))];
  return controls
    .filter((control) => control.willValidate && !control.validity.valid)
    .map((control) => ({ control, path: [], code: "", message: validityText(control) }));
}

/**
 * @param {HTMLElement | undefined} target
 * @param {FieldProblem} problem
 */
function followsInput(target, { code }) {
  if (target && revealed.has(target)) return true;
  if (code === "KEY001") return false;
  return !target || [...target.querySelectorAll(CONTROLS)].some((control) => revealed.has(control));
}

/**
 * Opens the folds around the marked places, and moves the focus to the first one.
 * @param {HTMLElement} root
 */
function revealMarks(root) {
  for (const fold of root.querySelectorAll("details")) fold.open ||= !!fold.querySelector(".field-error");
  const first = /** @type {HTMLElement | null} */ (root.querySelector("[aria-invalid=true], .field-error"));
  first?.focus({ preventScroll: true });
  first?.scrollIntoView({ block: "center" });
}

/**
 * Replaces the marks inside `root`.
 * @param {HTMLElement} root
 * @param {FieldProblem[]} problems
 * @param {boolean} isFinal whether the user has asked for the result, so that untouched fields are marked too
 * @returns {Child} a notice with the problems that belong to no field
 */
export function showProblems(root, problems, isFinal) {
  root.querySelectorAll("[aria-invalid], [data-path], [data-scope]").forEach(unmark);
  /** @type {Child[]} */
  const unplaced = [];
  for (const problem of problems) {
    const { target, rest } = placeOf(problem, root);
    if (!isFinal && !followsInput(target, problem)) continue;
    if (!target) unplaced.push(h("p", {}, problemView(problem, rest)));
    else {
      revealed.add(target);
      mark(target, !problem.isShown && problemView(problem, rest));
    }
  }
  if (isFinal) revealMarks(root);
  return unplaced.length > 0 && notice("bad", unplaced);
}

/**
 * @param {unknown} error
 * @returns {FieldProblem[] | undefined}
 */
export function problemsOf(error) {
  return error instanceof Error ? Reflect.get(error, "problems") : undefined;
}

/**
 * Reports the problems of the fields inside `root`: when an action is tried, and with `live` also after each edit.
 * @param {HTMLElement} root
 * @param {{ check: Check, signal: AbortSignal }} [live]
 */
export function problemReporter(root, live) {
  /** For what belongs to no field. */
  const element = h("div");
  /** An attempt's outcome must not give way to the check of an earlier edit. */
  let isEdited = false;

  /** @param {unknown} error */
  function fail(error) {
    if (error instanceof DOMException && error.name === "AbortError") return;
    const problems = problemsOf(error);
    replace(element, problems ? showProblems(root, problems, true) : notice("bad", messageOf(error)));
    if (element.firstChild && !root.querySelector(".field-error")) element.scrollIntoView({ block: "nearest" });
  }

  const checkSoon =
    live &&
    debounced(
      live.signal,
      async (run) => {
        const problems = isEdited ? await live.check(run) : [];
        if (isEdited) replace(element, showProblems(root, [...invalidControls(root), ...problems], false));
      },
      fail,
    );

  /** After an edit that raises no input event. */
  function recheck() {
    isEdited = true;
    checkSoon?.();
  }

  root.addEventListener("input", (event) => {
    if (!(event.target instanceof Element) || (event instanceof InputEvent && event.isComposing)) return;
    revealed.add(event.target);
    unmark(event.target);
    recheck();
  });
  root.addEventListener("compositionend", recheck);

  /**
   * Runs the action unless a field has a problem, and shows why it fails.
   * @param {() => unknown} action
   * @param {Check | undefined} check
   */
  async function attempt(action, check = live?.check) {
    isEdited = false;
    replace(element);
    try {
      const problems = [...invalidControls(root), ...(check && live ? await check(live.signal) : [])];
      replace(element, showProblems(root, problems, true));
      if (!problems.length) await action();
    } catch (error) {
      fail(error);
    }
  }

  return { element, attempt, recheck };
}
