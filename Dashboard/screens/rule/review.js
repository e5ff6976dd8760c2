// What saving a rule changes.

import { checkEdits } from "../../components/changes.js";
import { diffView } from "../../components/diff.js";
import { withChangedSecrets } from "../../components/exports.js";

/**
 * @param {string} _key
 * @param {any} value
 */
function sorted(_key, value) {
  if (!value || typeof value !== "object" || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1)));
}

/** @param {Definition} definition */
function asText({ sql, description, ...options }) {
  const rest = JSON.stringify({ ...options, metadata: undefined }, sorted, 2);
  return [description && `-- ${description}`, sql.trimEnd(), "", rest].join("\n").trim();
}

/**
 * The node masks the secrets, since only it knows all their places.
 * @param {Definition | null} saved null for a new rule
 * @param {Edit} edit
 */
export async function reviewOf(saved, edit) {
  const [masked] = (await checkEdits([edit])).definitions;
  return diffView(saved ? asText(saved) : "", asText(withChangedSecrets(masked, edit.definition)));
}
