// Builds elements. Text only ever becomes a text node or an attribute's value, never markup.

/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Attributes */

const HANDLERS = ["onclick", "onchange", "oninput", "onsubmit", "onkeydown"];

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function h(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/**
 * @param {keyof SVGElementTagNameMap} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function svg(tag, attributes = {}, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * @template {Element} Target
 * @param {Target} element
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Reflect.set(element, name, value);
    else if (value != null && value !== false) element.setAttribute(name, value === true ? "" : String(value));
  }
  element.append(...nodes(children));
  return element;
}

/**
 * @param {Child} child
 * @returns {Node[]}
 */
function nodes(child) {
  if (Array.isArray(child)) return child.flatMap(nodes);
  if (child == null || child === false || child === "") return [];
  return [child instanceof Node ? child : document.createTextNode(String(child))];
}

/**
 * Replaces an element's children.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function replace(parent, ...children) {
  parent.replaceChildren(...nodes(children));
}

/**
 * Makes an element's children equal to the given ones, keeping the nodes that exist, so that focus, scrolling and
 * selection survive a refresh. The given nodes may be discarded: their handlers must not refer to them.
 * Children are matched by position, or by their `data-key`, so that the focus follows a row that moves.
 * @param {Node} parent
 * @param {Child[]} children
 */
export function patch(parent, ...children) {
  const wanted = nodes(children);
  if (wanted.length && wanted.every((node) => keyOf(node) != null)) arrange(parent, wanted);
  const present = [...parent.childNodes];
  for (const surplus of present.slice(wanted.length)) surplus.remove();
  wanted.forEach((node, index) => {
    const old = present[index];
    if (old === node) return;
    if (!old) parent.appendChild(node);
    else if (old.nodeName !== node.nodeName) old.replaceWith(node);
    else if (old instanceof Element && node instanceof Element) patchElement(old, node);
    else if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  });
}

/** @param {Node} node */
function keyOf(node) {
  return node instanceof Element ? node.getAttribute("data-key") : null;
}

/**
 * Gives a parent one child for each of the wanted ones: the present child with its key, or else the wanted one itself.
 * @param {Node} parent
 * @param {Node[]} wanted
 */
function arrange(parent, wanted) {
  const focused = document.activeElement;
  const present = new Map([...parent.childNodes].map((node) => [keyOf(node), node]));
  const chosen = wanted.map((node) => {
    const old = present.get(keyOf(node));
    present.delete(keyOf(node));
    return old ?? node;
  });
  const staying = new Set(chosen);
  for (const node of [...parent.childNodes]) if (!staying.has(node)) node.remove();
  chosen.forEach((node, index) => {
    const occupant = parent.childNodes[index] ?? null;
    if (occupant !== node) parent.insertBefore(node, occupant);
  });
  // Moving an element takes the focus from it.
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
}

/**
 * @param {Element} old
 * @param {Element} wanted
 */
function patchElement(old, wanted) {
  // A fold that the user has opened stays open.
  const isStale = (/** @type {string} */ name) => name !== "open" && !wanted.hasAttribute(name);
  for (const name of old.getAttributeNames().filter(isStale)) old.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const name of HANDLERS) Reflect.set(old, name, Reflect.get(wanted, name));
  patch(old, [...wanted.childNodes]);
}

let lastId = 0;

export function uniqueId() {
  return `e${++lastId}`;
}

/**
 * @param {Child[]} items
 * @param {string} separator
 */
export function joined(items, separator) {
  return items.filter(Boolean).map((item, index) => [index > 0 && separator, item]);
}
