// Connects to the server of a draft. Nothing is stored, and no row is sent.

import { operate, session } from "../core/api.js";
import { findType } from "../core/action-types.js";
import { h, replace } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { button } from "./form.js";
import { errorText } from "./node-texts.js";
import { limitProblems, problemsOf, showProblems } from "./problems.js";
import { messageOf, notice } from "./states.js";

/**
 * Masks stand for the secrets of the key's object; `index` chooses one of a rule's actions.
 * @typedef {() => { key: ObjectKey, definition: Definition, index?: number }} ServerDraft
 */

/**
 * @param {HTMLElement} fields
 * @param {unknown} error
 */
function failure(fields, error) {
  const problems = problemsOf(error)?.map((problem) =>
    // The fields of an inline action begin below `actions`, its index and its type.
    problem.kind === "rule" ? { ...problem, path: problem.path.slice(3) } : problem,
  );
  if (problems) return showProblems(fields, problems, true);
  return notice("bad", h("strong", {}, t("The connection failed.")), h("p", {}, errorText(messageOf(error))));
}

/**
 * The fields of a server, followed by a button that tests them.
 * @param {Child} fields
 * @param {ServerDraft} draft
 */
export function testedFields(fields, draft) {
  if (!session.isAdministrator) return fields;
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
    try {
      const server = draft();
      await operate("objects.probe", server);
      const text =
        server.key.type === "mqtt"
          ? t("The connection works. Subscribing and publishing were not tried.")
          : t("The connection works. No row was sent.");
      if (tested === edits) replace(result, notice("good", text));
    } catch (error) {
      if (tested === edits) replace(result, failure(element, error));
    }
  }
  const controls = h("div", { class: "row" }, button(t("Test connection"), test));
  const element = h("div", { class: "stack", oninput }, fields, controls, result);
  limitProblems(element, (kind = "connector") => kind === "connector" || draft().key.kind !== "connector");
  return element;
}

/**
 * The same, but without the button if the type has no test.
 * @param {string} type
 * @param {Child} fields
 * @param {ServerDraft} draft
 */
export function withConnectionTest(type, fields, draft) {
  return findType(type)?.testable ? testedFields(fields, draft) : fields;
}
