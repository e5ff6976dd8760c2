// The fields of one entry of a rule's `actions`, in whichever form it is written.

import { typeTitle } from "../../core/action-types.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { inlineFormOf, keyOf, referenceOf } from "../../core/objects.js";
import { withConnectionTest } from "../../components/connection-test.js";
import { field, input } from "../../components/form.js";
import { sinkLink } from "../../components/links.js";
import { bound, schemaFields } from "../../components/schema-form.js";

/**
 * A webhook that is written as its URL becomes a mapping at its first edit, and not sooner, so that its secret is kept.
 * @param {Definition} item
 * @param {string} key
 * @param {FormKey[]} keys
 */
function mappingFields(item, key, keys) {
  const definition = typeof item[key] === "string" ? { url: item[key] } : (item[key] ?? {});
  return h("div", { class: "stack", oninput: () => (item[key] = definition) }, schemaFields(keys, definition));
}

/**
 * @param {ActionItem[]} actions all of the rule's, since their order decides which stored secret a mask stands for
 * @param {number} index of the one that is edited in place
 * @param {{ forms: Forms, ruleId?: string, isEditable: boolean }} options a new rule has no id
 * @returns {{ title: Child, fields: Child }}
 */
export function itemFields(actions, index, options) {
  const { title, fields } = titleAndFields(actions, index, options);
  return { title, fields: fields && scoped(`actions.${index}`, fields) };
}

/**
 * @param {string} scope the keys in front of the fields' paths
 * @param {Child} fields
 */
function scoped(scope, fields) {
  return h("div", { class: "stack", "data-scope": scope }, fields);
}

/** @type {typeof itemFields} */
function titleAndFields(actions, index, { forms, ruleId = "", isEditable }) {
  const item = actions[index];
  const reference = referenceOf(item);
  if (typeof item === "string" || reference) {
    const title = [
      typeTitle(reference?.split(":")[0] ?? ""),
      " ",
      sinkLink(reference ?? "", reference?.replace(/^\w+:/, "")),
    ];
    return { title, fields: typeof item !== "string" && condition(item) };
  }
  const inline = inlineFormOf(item, forms);
  if (inline) {
    const fields = mappingFields(item, inline.key, forms[`inline:${inline.type}`]);
    const draft = () => ({ key: keyOf("rule", ruleId), definition: { actions }, index });
    // A file's rule refers to variables and files, which a draft may not.
    const server = isEditable ? withConnectionTest(inline.type, fields, draft) : fields;
    return { title: typeTitle(inline.type), fields: [scoped(inline.key, server), condition(item)] };
  }
  if (item.function === "republish" || "republish" in item) {
    const key = item.function ? "args" : "republish";
    return { title: t("Republish"), fields: [scoped(key, mappingFields(item, key, forms.republish)), condition(item)] };
  }
  return { title: t("Console"), fields: h("p", { class: "muted" }, t("Prints each row on the node.")) };
}

/** @param {Definition} item */
function condition(item) {
  return field(t("Send only when"), bound(input({ class: "mono", placeholder: t("Always") }), item, ["when"]));
}
