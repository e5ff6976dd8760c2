// Inputs, buttons and forms.

import { h, replace, uniqueId } from "../core/dom.js";
import { setQuery } from "../core/router.js";
import { onStatus, saveObstacle } from "../core/status.js";
import { debounced } from "../core/tasks.js";
import { problemReporter } from "./problems.js";
import { messageOf, toast } from "./states.js";

/** @typedef {HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement} Control */
/** @typedef {import("../core/dom.js").Attributes} Attributes */

const VERBATIM = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };

/** @param {Attributes} attributes */
export function input(attributes = {}) {
  return h("input", { type: "text", ...VERBATIM, ...attributes });
}

/**
 * @param {string} value
 * @param {Attributes} attributes
 */
export function textArea(value, attributes = {}) {
  return h("textarea", { class: "mono", rows: 3, ...VERBATIM, ...attributes }, value);
}

/**
 * @param {Record<string, string> | string[][]} options values and their labels
 * @param {string | null} selected
 * @param {Attributes} attributes
 */
export function select(options, selected, attributes = {}) {
  return h(
    "select",
    attributes,
    (Array.isArray(options) ? options : Object.entries(options)).map(([value, label]) =>
      h("option", { value, selected: value === selected }, label),
    ),
  );
}

/**
 * @param {Child} label
 * @param {Control} control
 * @param {Child} [hint]
 */
export function field(label, control, hint) {
  control.id ||= uniqueId();
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return h(
    "div",
    { class: "field" },
    h("label", { for: control.id }, label),
    control,
    hint && h("small", { id: `${control.id}-hint` }, hint),
  );
}

/**
 * Radio buttons that look like tabs.
 * @param {string} label
 * @param {Record<string, string>} options
 * @param {string} selected
 * @param {(value: string) => void} onChange
 */
export function choice(label, options, selected, onChange) {
  const name = uniqueId();
  return h(
    "div",
    { class: "choice", role: "radiogroup", "aria-label": label },
    Object.entries(options).map(([value, text]) =>
      h(
        "label",
        {},
        h("input", { type: "radio", name, checked: value === selected, onchange: () => onChange(value) }),
        text,
      ),
    ),
  );
}

/**
 * Calls `listener` when a control inside `element` changes, but not while an input method is composing.
 * @param {HTMLElement} element
 * @param {() => void} listener
 */
export function onEdit(element, listener) {
  element.addEventListener("input", (event) => (event instanceof InputEvent && event.isComposing) || listener());
  element.addEventListener("compositionend", listener);
}

/** The buttons whose action is running. `aria-busy` alone would not survive a `patch`. */
const busy = new WeakSet();

/**
 * Runs one action at a time for a button or a form. A failure is shown as a toast.
 * @param {Element} element
 * @param {() => unknown} action
 */
async function perform(element, action) {
  if (busy.has(element)) return;
  busy.add(element);
  element.setAttribute("aria-busy", "true");
  try {
    await action();
  } catch (error) {
    if (!(error instanceof DOMException && error.name === "AbortError")) toast("bad", messageOf(error));
  } finally {
    busy.delete(element);
    element.removeAttribute("aria-busy");
  }
}

/**
 * A failure of the action is shown as a toast.
 * @param {Child} label
 * @param {() => unknown} action
 * @param {Attributes} attributes
 */
export function button(label, action, attributes = {}) {
  const onclick = (/** @type {{ currentTarget: Element }} */ event) => perform(event.currentTarget, action);
  return h("button", { type: "button", onclick, ...attributes }, label);
}

/**
 * A problem is shown beside its field. Any other failure of `submit` is shown above the last child, which holds the
 * buttons.
 * @param {() => unknown} submit
 * @param {Child[]} content
 */
export function form(submit, ...content) {
  return checkedForm({ submit }, ...content);
}

/**
 * The same. With `check`, the problems of edited fields are also shown while the user types.
 * @param {{ submit: () => unknown, check?: import("./problems.js").Check, signal?: AbortSignal }} options
 * @param {Child[]} content
 */
export function checkedForm({ submit, check, signal }, ...content) {
  const element = h("form", { class: "stack", novalidate: true });
  const problems = problemReporter(element, check && signal && { check, signal });
  replace(element, content.slice(0, -1), problems.element, content.slice(-1));
  element.onsubmit = (event) => {
    event.preventDefault();
    perform(element, () => problems.attempt(submit));
  };
  return Object.assign(element, { problems });
}

/**
 * Disables a button, and says why, while nothing can be saved.
 * @param {HTMLButtonElement} save
 * @param {AbortSignal} signal
 */
export function guardedSave(save, signal) {
  const obstacle = h("small", { class: "muted" });
  onStatus(signal, () => {
    obstacle.textContent = saveObstacle();
    save.disabled = !!obstacle.textContent;
  });
  return [obstacle, save];
}

/**
 * Filters that apply while the user types. Each control's `name` is a parameter of the page's URL.
 * @param {Page} page
 * @param {() => void} refresh
 * @param {Control[]} controls
 */
export function filterBar(page, refresh, ...controls) {
  const element = h("div", { class: "filters" }, controls);
  for (const control of controls) control.value = page.query.get(control.name) ?? control.value;
  onEdit(
    element,
    debounced(
      page.signal,
      async () => {
        setQuery(page, { page: null, ...Object.fromEntries(controls.map(({ name, value }) => [name, value.trim()])) });
        refresh();
      },
      (error) => toast("bad", messageOf(error)),
    ),
  );
  return element;
}

/**
 * @param {string} name
 * @param {string} label
 */
export function searchInput(name, label) {
  return input({ type: "search", name, placeholder: label, "aria-label": label });
}

/**
 * @param {string} label
 * @param {boolean} isChecked
 */
export function checkbox(label, isChecked = false) {
  const control = h("input", { type: "checkbox", checked: isChecked });
  return { control, element: h("label", { class: "row" }, control, label) };
}

/**
 * @param {string} label for screen readers
 * @param {boolean} isOn
 * @param {() => unknown} toggle
 * @param {string} obstacle why it is disabled; empty if it is not
 */
export function toggleSwitch(label, isOn, toggle, obstacle = "") {
  return button(null, toggle, {
    class: "switch",
    role: "switch",
    "aria-checked": String(isOn),
    "aria-label": label,
    disabled: !!obstacle,
    title: obstacle || null,
  });
}

/** @param {Attributes} attributes */
export function passwordInput(attributes = {}) {
  return input({ type: "password", autocomplete: "new-password", ...attributes });
}
