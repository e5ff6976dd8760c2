// Unsaved edits. They may hold secrets, so they stay in memory: they outlast navigation, a change of the language and
// an expired login, and the browser asks before a reload discards them.

import { session } from "./api.js";

const MAX_DRAFTS = 50;

/** @type {Map<string, { text: string, base: StoredObject }>} */
const drafts = new Map();

addEventListener("beforeunload", (event) => drafts.size && event.preventDefault());

/** @param {ObjectKey} key */
function prefixOf({ kind, type, name }) {
  return `${session.current?.username}:${kind}:${type}:${name}?`;
}

/** @param {ObjectKey} key */
function keysOf(key) {
  return [...drafts.keys()].filter((each) => each.startsWith(prefixOf(key)));
}

/** @param {ObjectKey} key */
export function hasDraft(key) {
  return keysOf(key).length > 0;
}

/** @param {ObjectKey} [key] without it, all */
export function discardDrafts(key) {
  for (const each of key ? keysOf(key) : [...drafts.keys()]) drafts.delete(each);
}

/**
 * @template Value
 * @param {StoredObject} object without a name if it is new
 * @param {Value} saved what the editor makes of it
 * @param {string} part tells several editors of one object apart
 */
export function draftOf(object, saved, part = "") {
  const key = prefixOf(object) + part;
  const [earlier, savedText] = [drafts.get(key), JSON.stringify(saved)];
  let isDiscarded = false;
  const draft = {
    isRestored: !!earlier,
    /** @type {Value} for the editor to change */
    value: JSON.parse(earlier?.text ?? savedText),
    /** What the edit began with, so that saving it cannot undo somebody else's later change. */
    base: earlier?.base ?? object,
    /** @type {(isChanged: boolean) => void} */
    onKeep: () => {},
    /** After each change of `value`. */
    keep() {
      const text = JSON.stringify(draft.value);
      drafts.delete(key);
      if (text !== savedText && !isDiscarded) drafts.set(key, { text, base: draft.base });
      draft.onKeep(text !== savedText);
      if (drafts.size > MAX_DRAFTS) drafts.delete([...drafts.keys()][0]);
    },
    discard() {
      isDiscarded = true;
      drafts.delete(key);
    },
  };
  return draft;
}

/** The message from which the next new rule is made. */
export const handover = { sample: /** @type {Sample | null} */ (null) };
