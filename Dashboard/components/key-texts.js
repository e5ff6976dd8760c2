// The label and the hint of each declared key, in the user's language.

import { h } from "../core/dom.js";
import { language, t } from "../core/i18n.js";
import ENGLISH from "../locales/en-fields.js";
import ACCESS_FIELDS from "../locales/zh-access-fields.js";
import RULE_FIELDS from "../locales/zh-fields.js";

const CHINESE = { ...RULE_FIELDS, ...ACCESS_FIELDS };

/**
 * @param {FormKey} key
 * @param {string} path such as `retry.max`
 * @returns {[label: string | undefined, hint: string]} without a label for a key of a later version
 */
export function wordsOf({ name, doc }, path) {
  const described = `${name}: ${doc}`;
  const english = ENGLISH[described] ?? ENGLISH[path.split(".").slice(-2).join(".")] ?? ENGLISH[name];
  return (language !== "en" && CHINESE[described]) || [english, doc];
}

/**
 * @param {FormKey} key
 * @param {string} path as rule files have it, which stands beside a label that differs
 * @returns {{ label: Child, hint: Child }}
 */
export function textsOf(key, path) {
  const [title, doc] = wordsOf(key, path);
  // Code stands between backticks.
  const parts = doc.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));
  return {
    label: title?.toLowerCase() === path ? title : [title, " ", h("code", { class: "key" }, path)],
    hint: [
      key.required && h("strong", {}, t("Required."), " "),
      parts,
      key.kind === "list" && [" ", t("One item per line, or a list such as [a, b].")],
      key.prefix && [" ", t("{prefix} is a folder in the node's data directory.", { prefix: key.prefix })],
      key.takesStoredSecret && [" ", t("Or write {reference}, from System → Secrets.", { reference: "${secret:NAME}" })],
    ],
  };
}
