// Connects to the server of a draft. Nothing is stored, and no row is sent.

import { operate, session } from "../core/api.js";
import { findType } from "../core/action-types.js";
import { h, replace } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { button } from "./form.js";
import { messageOf, notice } from "./states.js";

/**
 * The fields of a server, followed by a button that tests them if the type has a test.
 * @param {string} type
 * @param {Child} fields
 * @param {() => { key: ObjectKey, definition: Definition, index?: number }} draft masks stand for the secrets of the
 *   key's object; `index` chooses one of a rule's actions
 */
export function withConnectionTest(type, fields, draft) {
  if (!session.isAdministrator || !findType(type)?.testable) return fields;
  const result = h("div", { "aria-live": "polite" });
  let edits = 0;
  // A result says nothing about other settings.
  const oninput = () => {
    edits += 1;
    replace(result);
  };
  async function test() {
    const tested = edits;
    replace(result);
    const outcome = await operate("objects.probe", draft()).then(
      () => notice("good", t("The connection works. No row was sent.")),
      (error) => notice("bad", messageOf(error)),
    );
    if (tested === edits) replace(result, outcome);
  }
  const controls = h("div", { class: "row" }, button(t("Test connection"), test));
  return h("div", { class: "stack", oninput }, fields, controls, result);
}
