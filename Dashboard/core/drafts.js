// Unsaved edits. They may hold secrets, so they stay in memory: they outlast navigation, a change of the language and
// an expired login, and the browser asks before a reload discards them.

import { session } from "./api.js";

const MAX_DRAFTS = 50;

/** @type {Map<string, { text: string, revision?: string }>} */
const drafts = new Map();

addEventListener("beforeunload", (event) => drafts.size && event.preventDefault());

export function discardDrafts() {
  drafts.clear();
}

/**
 * @template Value
 * @param {string} name of what is edited
 * @param {Value} saved
 * @param {string} [revision] of `saved`
 */
export function draftOf(name, saved, revision) {
  const key = `${session.current?.username}:${name}`;
  const [earlier, savedText] = [drafts.get(key), JSON.stringify(saved)];
  let isDiscarded = false;
  const draft = {
    isRestored: !!earlier,
    /** @type {Value} for the editor to change */
    value: JSON.parse(earlier?.text ?? savedText),
    /** What the edit began with, so that saving it cannot undo somebody else's later change. */
    revision: earlier ? earlier.revision : revision,
    /** @type {(isChanged: boolean) => void} */
    onKeep: () => {},
    /** After each change of `value`. */
    keep() {
      const text = JSON.stringify(draft.value);
      drafts.delete(key);
      if (text !== savedText && !isDiscarded) drafts.set(key, { text, revision: draft.revision });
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
